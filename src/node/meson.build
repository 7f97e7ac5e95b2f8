# The Node and all it leans on, without the outside world: what the simulator links.
node_lib = static_library('node',
  files('core.cc', 'engine_state.cc', 'event_log.cc', 'node.cc', 'queries.cc', 'self_record.cc',
        'edits/drafts.cc', 'edits/edit.cc', 'edits/edit_ports.cc', 'edits/edit_queue.cc', 'edits/edit_rollout.cc', 'edits/receipts.cc',
        'edits/restore.cc', 'edits/restore_job.cc',
        'leases/lease_controller.cc', 'leases/voters.cc',
        'networks/address_allocator.cc', 'networks/name_service.cc', 'networks/network_controller.cc', 'networks/overlay_feed.cc',
        'networks/traffic_planner.cc',
        'peers/anti_entropy.cc', 'peers/inventories.cc', 'peers/key_manager.cc', 'peers/links.cc', 'peers/member_events.cc',
        'peers/peers.cc', 'peers/streams.cc', 'peers/transport.cc', 'peers/tunnels.cc',
        'rollouts/rollout_controller.cc',
        'storage/home_controller.cc',
        'store/catalog.cc', 'store/compatibility.cc', 'store/disk_queue.cc', 'store/homes.cc', 'store/keys.cc', 'store/liveness.cc',
        'store/replica.cc', 'store/work.cc',
        'tasks/start_queue.cc', 'tasks/task_controller.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unity,
  cpp_pch: std_pch, dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])
node = declare_dependency(link_with: node_lib, include_directories: inc,
  dependencies: [base, gossip, lease, membership, state, placement, plan, overlay_plan, overlay_names])
