test('failover', executable('test_failover', files('copy_age_test.cc', 'kept_data_test.cc', 'outside_writers_test.cc'),
  dependencies: [placement, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
