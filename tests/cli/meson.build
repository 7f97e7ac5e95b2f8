test('cli', executable('test_cli', files('main_test.cc', 'report_test.cc', 'socket_hint_test.cc', 'spec_diff_test.cc', 'stack_test.cc', 'table_test.cc', 'terminal_test.cc', 'daily_test.cc',
        'project_mounts_test.cc', 'project_name_test.cc', 'snapshot_env_test.cc',
        'project_files_test.cc', 'schedule_warnings_test.cc', 'suggestions_test.cc', 'restore_test.cc', 'host_commands_test.cc',
        'swarm_plan_test.cc', 'unmounted_files_test.cc', 'restore_time_test.cc'),
  link_with: fake_cluster, dependencies: [cli, api, state, json, test_deps],
  cpp_args: '-DKITH_MANUAL="@0@"'.format(meson.project_source_root() / 'docs/kith.1'),
  link_args: exe_link_args, override_options: quick), suite: 'unit')
