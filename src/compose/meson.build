compose_sources = files('build.cc', 'deploy.cc', 'devices.cc', 'engine_options.cc', 'env_file.cc', 'field.cc', 'merge.cc', 'mounts.cc', 'node.cc',
  'paths.cc', 'ports.cc', 'process.cc', 'project.cc', 'run_options.cc', 'scalars.cc', 'service.cc', 'stack.cc', 'templates.cc', 'top.cc',
  'variables.cc', 'yaml.cc')
