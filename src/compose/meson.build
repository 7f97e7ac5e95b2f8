compose_lib = static_library('compose',
  files('deploy.cc', 'field.cc', 'merge.cc', 'mounts.cc', 'node.cc', 'ports.cc', 'process.cc', 'run_options.cc',
        'service.cc', 'stack.cc', 'top.cc', 'variables.cc', 'yaml.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small,
  cpp_pch: json_pch, dependencies: [base, json, yaml])
compose = declare_dependency(link_with: compose_lib, include_directories: inc, dependencies: [base, json])
