test('projects', executable('test_projects',
  files('drill_test.cc', 'operation_test.cc', 'overview_test.cc', 'protection_test.cc', 'readiness_test.cc', 'service_health_test.cc', 'service_view_test.cc',
    'sync_test.cc', 'unit_status_test.cc', 'update_test.cc'),
  link_with: fake_cluster, dependencies: [api, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
