test('alerts', executable('test_alerts', files('alerter_test.cc', 'mute_test.cc', 'request_test.cc', 'rules_test.cc', 'tester_test.cc'),
  dependencies: [api, json, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
