test('snapshots', executable('test_snapshots', files('plan_test.cc', 'records_test.cc', 'repository_test.cc', 'restore_test.cc',
                                                     'restore_files_test.cc', 'exclusions_test.cc', 'point_choice_test.cc'),
  dependencies: [projects, state, json, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
