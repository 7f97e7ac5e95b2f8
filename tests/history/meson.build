test('history', executable('test_history', files('event_summary_test.cc', 'history_test.cc'),
  dependencies: [projects, json, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
