test('dashboard', executable('test_dashboard', files('dashboard_test.cc', 'parts_test.cc'),
  link_with: fake_cluster, dependencies: [api, state, json, test_deps], link_args: exe_link_args,
  override_options: quick), suite: 'unit')
test('dashboard_types', find_program('python3'), args: files('test_types.py'), suite: 'unit')
# ./run bench dashboard
executable('dashboard_bench', files('dashboard_bench.cc'), link_with: fake_cluster, dependencies: [api], link_args: exe_link_args)
