test('schedules', executable('test_schedules', files('schedule_test.cc'),
  dependencies: [state, io, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
