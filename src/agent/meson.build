config_lib = static_library('config',
  files('config.cc', 'host_address.cc', 'identity_file.cc', 'setup/invitation.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light,
  dependencies: [base, gossip, io, membership, yaml])
config = declare_dependency(link_with: config_lib, include_directories: inc,
  dependencies: [base, gossip, io, membership])

agent_lib = static_library('agent',
  files('agent.cc', 'agent_cluster.cc', 'agent_copies.cc', 'agent_lan.cc', 'agent_mesh.cc', 'agent_names.cc', 'agent_storage.cc', 'agent_streams.cc', 'agent_tunnels.cc', 'cluster_socket.cc', 'copier_link.cc',
        'debug_log.cc', 'engine_dns.cc', 'host_checks.cc', 'host_tuning.cc', 'log.cc', 'dns_keeper.cc', 'compose_twins.cc', 'data_jobs.cc', 'operation_calls.cc',
        'inplace/agent_in_place.cc', 'inplace/unit_editor.cc', 'inplace/unit_tasks.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  cpp_args: ['-DSPDLOG_FMT_EXTERNAL', '-DFMT_HEADER_ONLY'],
  dependencies: [node, config, api, dashboard, engine_docker, overlay_dns, overlay_edge, overlay_host, overlay_nft, overlay_wireguard, io, json, sodium])
agent = declare_dependency(link_with: agent_lib, include_directories: inc,
  dependencies: [node, config, api, cli, dashboard, engine_docker, overlay_dns, overlay_edge, overlay_host, overlay_nft, overlay_wireguard, io, volumes, inplace])
