# Reading, hashing and writing files: built for speed.
tree_lib = static_library('volume_tree',
  files('long_paths.cc', 'tar_end.cc',
        'tree/applier.cc', 'tree/file_reader.cc', 'tree/files.cc', 'tree/freezer.cc', 'tree/imager.cc', 'tree/instant_image.cc',
        'tree/inventory.cc', 'tree/journal.cc', 'tree/manifest.cc', 'tree/metadata.cc', 'tree/op_file.cc', 'tree/ops.cc', 'tree/rechecks.cc'),
  include_directories: inc, implicit_include_directories: false,
  dependencies: [base, io, sqlite, xxhash])
copier_lib = static_library('copier',
  files('archive.cc', 'copier/control.cc', 'copier/copier.cc', 'copier/copy_host.cc', 'copier/engine.cc', 'copier/jobs.cc', 'copier/ledger.cc',
        'copier/messages.cc', 'copier/places.cc', 'copier/receiver.cc', 'copier/sender.cc', 'copier/session.cc', 'copier/standby.cc',
        'copier/wire.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base, io, json, sodium])
volumes = declare_dependency(link_with: [copier_lib, tree_lib], include_directories: inc,
  dependencies: [base, io, gossip, state, sqlite, sodium, xxhash])
