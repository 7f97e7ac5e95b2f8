# Reading, hashing and writing files: built for speed.
tree_sources = files('long_paths.cc', 'sqlite_file.cc',
  'tree/applier.cc', 'tree/block_hashes.cc', 'tree/changes.cc', 'tree/database.cc', 'tree/file_moves.cc', 'tree/file_reader.cc',
  'tree/files.cc', 'tree/follower.cc', 'tree/freezer.cc', 'tree/capturer.cc', 'tree/instant_capture.cc', 'tree/intake.cc',
  'tree/journal.cc', 'tree/file_list.cc', 'tree/keeper.cc', 'tree/manifest.cc', 'tree/metadata.cc', 'tree/notifier.cc', 'tree/op_file.cc',
  'tree/open_files.cc', 'tree/ops.cc', 'tree/repair.cc', 'tree/root.cc', 'tree/scrubber.cc',
  'tree/touched.cc', 'tree/exec_hold.cc', 'tree/pass_plan.cc', 'tree/stillness.cc',
  'tree/event_history.cc', 'tree/second_readings.cc',
  'ranges/block_set.cc', 'ranges/extent_map.cc', 'ranges/trace_format.cc', 'ranges/tracepoints.cc', 'ranges/write_trace.cc',
  'ranges/range_support.cc', 'ranges/traced_file.cc', 'ranges/changed_ranges.cc',
  'points/old_content.cc', 'points/point_store.cc', 'points/point_view.cc', 'points/sealing.cc',
  'tree/new_pages.cc', 'tree/arrivals.cc', 'tree/removals.cc')
copier_sources = files('archive.cc', 'control.cc', 'copier.cc', 'copy_host.cc', 'engine.cc', 'folder_probe.cc', 'jobs.cc', 'ledger.cc',
  'messages.cc', 'places.cc', 'receive/receiver.cc', 'send/sender.cc', 'session.cc', 'receive/standby.cc',
  'kept.cc', 'kept_tree.cc', 'receive/preparation.cc', 'receive/round.cc', 'scrubs.cc', 'startup.cc', 'trackers.cc',
  'wire.cc', 'send/writers.cc', 'send/zfs_snapshots.cc', 'clearance.cc',
  'parents.cc', 'project/file_io.cc', 'project/file_sync.cc', 'project/file_watch.cc',
  'trusted_path.cc',
  'file_mounts.cc', 'send/lookout.cc', 'receive/quiet_streams.cc',
  'checkpoint/local_capture.cc',
  'checkpoint/checkpoints.cc', 'restore/replacements.cc', 'room.cc', 'restore/swap.cc',
  'restore/linked_trees.cc', 'restore/reuse.cc',
  'parent_rests.cc', 'receive/departures.cc', 'receive/former_entries.cc', 'restore/rest_swap.cc',
  'installation.cc', 'left_volumes.cc', 'rehearsal.cc', 'receive/read_only.cc', 'access.cc',
  'content.cc', 'receive/earlier.cc', 'send/item_watch.cc', 'mounts.cc',
  'send/assignment.cc', 'send/link_report.cc', 'send/outgoing_capture.cc', 'send/rest.cc',
  'send/send_connection.cc', 'send/send_round.cc', 'send/send_state.cc', 'send/sent_items.cc',
  'send/backlog_meter.cc', 'send/lag_cause.cc', 'receive/round_log.cc', 'receive/shortage.cc',
  'checkpoint/busy_files.cc', 'checkpoint/checkpoint_source.cc', 'checkpoint/checkpoint_store.cc', 'checkpoint/checkpoint_tally.cc', 'checkpoint/checkpoint_view.cc', 'work_space.cc',
  'points/point_jobs.cc', 'points/point_transfer.cc', 'points/points.cc', 'points/tree_fill.cc',
  'unattended.cc', 'privacy.cc', 'urgency.cc')

output_object = custom_target('output_program', input: 'output/output_program.c', output: 'output_program.o',
  depend_files: 'output/output_map.h',
  command: [bpf_compiler, bpf_args, '-O2', '-Wall', '-Wextra', '-Werror', '-c', '@INPUT@', '-o', '@OUTPUT@'])
output_programs = custom_target('output_programs', input: output_object, output: 'output_programs.h',
  command: [import('python').find_installation(), files('../overlay/bpf/embed_programs.py'), '@INPUT@', '@OUTPUT@'])
output_sources = files('output/packet_queue.cc', 'output/commit_marks.cc', 'output/output_holds.cc', 'output/part_containers.cc',
  'output/part_hold.cc', 'output/slots.cc') + [output_programs]
