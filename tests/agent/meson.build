test('agent', executable('test_agent',
  files('config_test.cc', 'config_mistakes_test.cc', 'host_address_test.cc', 'identity_file_test.cc', 'loop_priority_test.cc', 'setup_test.cc', 'purge_test.cc'),
  cpp_args: '-DKITH_REFERENCE_CONFIG="@0@"'.format(meson.project_source_root() / 'config/kith.yaml'),
  dependencies: [config, node, agent, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
