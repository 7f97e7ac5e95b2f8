# Read when somebody edits, and not on the way of every packet.
specs_sources = files('backup.cc', 'claim_doc.cc', 'cluster_socket.cc', 'copies.cc', 'output_commit.cc', 'data_doc.cc', 'engine_options.cc', 'features.cc', 'generic_resources.cc',
  'image_pin.cc', 'ingress.cc', 'json_read.cc', 'lineage.cc', 'network_doc.cc', 'network_options.cc', 'run_options.cc', 'service_spec.cc', 'shared_writer.cc', 'storage.cc', 'voters_doc.cc',
  'host_paths.cc', 'selection.cc', 'swarm_import.cc', 'protection.cc',
  'file_bundle.cc',
  'action_record.cc', 'in_place.cc', 'parent_rest.cc', 'subject.cc', 'removed_node.cc', 'backlog.cc', 'copy_standing.cc', 'template_use.cc', 'link_progress.cc',
  'lifecycle.cc', 'points.cc', 'proxy_sites.cc', 'witness_doc.cc', 'witness_frames.cc')
state_sources = files('document.cc', 'job.cc', 'record_codec.cc', 'records.cc',
  'rollout_doc.cc', 'task_move.cc', 'wire.cc')
