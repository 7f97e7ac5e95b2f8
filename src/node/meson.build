# The Node and all it leans on, without the outside world: what the simulator links.
node_lib = static_library('node',
  files('node.cc', 'node_addresses.cc', 'node_data.cc', 'node_events.cc', 'node_founding.cc', 'node_keys.cc', 'node_leases.cc',
        'node_leave.cc', 'node_links.cc', 'node_moves.cc', 'node_names.cc', 'node_networks.cc', 'node_rehearse.cc', 'node_report.cc',
        'node_restore.cc', 'node_rollout.cc', 'node_store.cc', 'node_traffic.cc', 'node_tunnels.cc', 'node_versions.cc', 'node_voters.cc',
        'node_wire.cc',
        'edits/edit.cc', 'edits/edit_ports.cc', 'edits/edit_rollout.cc', 'edits/receipts.cc', 'edits/restore.cc',
        'networks/overlay_feed.cc',
        'peers/links.cc',
        'store/catalog.cc', 'store/compatibility.cc', 'store/homes.cc', 'store/keys.cc', 'store/liveness.cc', 'store/work.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unity,
  cpp_pch: std_pch, dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])
node = declare_dependency(link_with: node_lib, include_directories: inc,
  dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])
