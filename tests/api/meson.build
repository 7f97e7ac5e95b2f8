fake_cluster = static_library('fake_cluster', files('fake_cluster.cc'), dependencies: [api], override_options: light + unoptimized)
test('api', executable('test_api',
  files('docker_json_test.cc', 'filters_test.cc', 'log_merge_test.cc', 'log_test.cc', 'network_json_test.cc', 'network_options_test.cc', 'service_validate_test.cc',
        'backup_api_test.cc', 'container_names_test.cc', 'discovery_api_test.cc', 'engine_versions_test.cc', 'image_resolver_test.cc', 'routes_test.cc', 'server_test.cc', 'swarm_tools_test.cc', 'text_test.cc',
        'usage_test.cc'),
  link_with: fake_cluster, dependencies: [api, state, json, test_deps], link_args: exe_link_args, override_options: quick),
  suite: 'unit')
test('health', executable('test_health', files('schedules_test.cc', 'operations_api_test.cc', 'causes_test.cc'),
  link_with: fake_cluster, dependencies: [api, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
# Stock clients against a cluster in memory, by hand: facade SOCKET [ENGINE_SOCKET] [PORT].
executable('facade', files('facade.cc'), link_with: fake_cluster, dependencies: [api],
  link_args: exe_link_args, build_by_default: false)
# ./run bench list
executable('list_bench', files('list_bench.cc'), link_with: fake_cluster, dependencies: [api], link_args: exe_link_args)
