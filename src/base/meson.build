base_lib = static_library('base',
  files('bytes.cc', 'defects.cc', 'escape.cc', 'hash.cc', 'hlc.cc', 'ids.cc', 'ipv4.cc', 'odd_blanks.cc', 'pool.cc',
    'rng.cc', 'size_text.cc', 'suggest.cc'),
  include_directories: inc, implicit_include_directories: false, dependencies: [xxhash])
base = declare_dependency(link_with: base_lib, include_directories: inc)
