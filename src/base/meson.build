base_lib = static_library('base',
  files('bytes.cc', 'defects.cc', 'escape.cc', 'hash.cc', 'hlc.cc', 'ids.cc', 'ipv4.cc', 'odd_blanks.cc', 'pool.cc',
    'rng.cc', 'size_text.cc', 'suggest.cc', 'path_pattern.cc'),
  include_directories: inc, implicit_include_directories: false, dependencies: [xxhash])
base = declare_dependency(link_with: base_lib, include_directories: inc)

base_json_lib = static_library('base_json', files('json.cc', 'time_text.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light, dependencies: [json])
base_json = declare_dependency(link_with: base_json_lib, include_directories: inc, dependencies: [base, json])
