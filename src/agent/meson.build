config_sources = files('config.cc', 'config_mistakes.cc', 'host_address.cc', 'identity_file.cc', '../setup/invitation.cc')

agent_sources = files('address_watch.cc', 'agent.cc', 'agent_cluster.cc', 'agent_copies.cc', 'agent_history.cc', 'agent_lan.cc', 'agent_mesh.cc', 'agent_names.cc', 'agent_storage.cc', 'agent_streams.cc', 'agent_tunnels.cc', 'cluster_socket.cc', 'copier_link.cc', 'output_keeper.cc', 'copy_comparisons.cc',
  'debug_log.cc', 'engine_dns.cc', 'host_checks.cc', 'host_tuning.cc', 'log.cc', 'loop_priority.cc', 'dns_keeper.cc', 'compose_twins.cc', 'data_jobs.cc', 'operation_calls.cc',
  'config_check.cc', 'host_identity.cc', 'lan_broadcasts.cc', 'compose_match.cc', 'update_work.cc', 'witness_agent.cc',
  'protected_host/agent_in_place.cc', 'protected_host/rehearsals.cc', 'protected_host/unit_editor.cc', 'protected_host/unit_tasks.cc')
