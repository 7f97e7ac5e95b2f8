# Reading, hashing and writing files: built for speed.
tree_lib = static_library('volume_tree',
  files('long_paths.cc', 'tar_end.cc',
        'tree/applier.cc', 'tree/block_hashes.cc', 'tree/changes.cc', 'tree/database.cc', 'tree/file_moves.cc', 'tree/file_reader.cc',
        'tree/files.cc', 'tree/follower.cc', 'tree/freezer.cc', 'tree/imager.cc', 'tree/instant_image.cc', 'tree/intake.cc',
        'tree/journal.cc', 'tree/keeper.cc', 'tree/manifest.cc', 'tree/metadata.cc', 'tree/notifier.cc', 'tree/op_file.cc',
        'tree/open_files.cc', 'tree/ops.cc', 'tree/repair.cc', 'tree/root.cc', 'tree/scrubber.cc'),
  include_directories: inc, implicit_include_directories: false,
  dependencies: [base, io, sqlite, xxhash])
copier_lib = static_library('copier',
  files('archive.cc', 'copier/control.cc', 'copier/copier.cc', 'copier/copy_host.cc', 'copier/engine.cc', 'copier/folder_probe.cc', 'copier/jobs.cc', 'copier/ledger.cc',
        'copier/messages.cc', 'copier/places.cc', 'copier/receiver.cc', 'copier/sender.cc', 'copier/session.cc', 'copier/standby.cc',
        'copier/kept.cc', 'copier/preparation.cc', 'copier/round.cc', 'copier/scrubs.cc', 'copier/startup.cc', 'copier/trackers.cc',
        'copier/wire.cc', 'copier/writers.cc', 'copier/clearance.cc',
        'parents.cc', 'project/file_io.cc', 'project/file_sync.cc', 'project/file_watch.cc',
        'sqlite_file.cc', 'trusted_path.cc',
        'copier/local_image.cc',
        'copier/checkpoints.cc', 'copier/replacements.cc', 'copier/room.cc', 'copier/swap.cc',
        'copier/installation.cc', 'copier/rehearsal.cc', 'access.cc',
        'copier/content.cc', 'copier/earlier.cc', 'copier/item_watch.cc', 'copier/mounts.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base, io, json, sodium])
volumes = declare_dependency(link_with: [copier_lib, tree_lib], include_directories: inc,
  dependencies: [base, io, gossip, state, sqlite, sodium, xxhash])
