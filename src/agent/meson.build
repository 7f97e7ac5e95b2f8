# The Node and all it leans on, without the outside world: what the simulator links.
node_lib = static_library('node',
  files('catalog.cc', 'compatibility.cc', 'edit.cc', 'edit_ports.cc', 'edit_rollout.cc', 'homes.cc', 'keys.cc', 'links.cc', 'liveness.cc', 'node.cc', 'node_addresses.cc', 'node_data.cc',
        'node_events.cc', 'node_founding.cc', 'node_keys.cc', 'node_leases.cc', 'node_leave.cc', 'node_links.cc', 'node_moves.cc', 'node_names.cc', 'node_networks.cc', 'node_rehearse.cc',
        'node_report.cc', 'node_restore.cc', 'node_rollout.cc', 'node_store.cc', 'node_traffic.cc', 'node_tunnels.cc', 'node_versions.cc', 'node_voters.cc', 'node_wire.cc',
        'overlay_feed.cc', 'receipts.cc', 'restore.cc', 'work.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unity,
  cpp_pch: std_pch, dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])
node = declare_dependency(link_with: node_lib, include_directories: inc,
  dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])

config_lib = static_library('config',
  files('config.cc', 'host_address.cc', 'identity_file.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small,
  dependencies: [base, gossip, io, membership, yaml])
config = declare_dependency(link_with: config_lib, include_directories: inc,
  dependencies: [base, gossip, io, membership])

agent_lib = static_library('agent',
  files('agent.cc', 'agent_cluster.cc', 'agent_streams.cc', 'agent_tunnels.cc', 'host_checks.cc', 'host_tuning.cc', 'log.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_args: ['-DSPDLOG_FMT_EXTERNAL', '-DFMT_HEADER_ONLY'],
  cpp_pch: std_pch, dependencies: [node, config, api, engine_docker, overlay_dns, overlay_host, overlay_nft, io, json, sodium])
agent = declare_dependency(link_with: agent_lib, include_directories: inc,
  dependencies: [node, config, api, engine_docker, overlay_dns, overlay_host, overlay_nft, io])
