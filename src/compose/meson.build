compose_lib = static_library('compose',
  files('build.cc', 'deploy.cc', 'devices.cc', 'engine_options.cc', 'env_file.cc', 'field.cc', 'merge.cc', 'mounts.cc', 'node.cc',
        'paths.cc', 'ports.cc', 'process.cc', 'project.cc', 'run_options.cc', 'scalars.cc', 'service.cc', 'stack.cc', 'top.cc',
        'variables.cc', 'yaml.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light,
  dependencies: [base, json, yaml])
compose = declare_dependency(link_with: compose_lib, include_directories: inc, dependencies: [base, json])
