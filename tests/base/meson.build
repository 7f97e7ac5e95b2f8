test('base', executable('test_base',
  files('bytes_test.cc', 'hlc_test.cc', 'ids_test.cc', 'ipv4_test.cc', 'node_map_test.cc', 'rng_test.cc', 'suggest_test.cc', 'text_template_test.cc', 'text_test.cc', 'uint128_test.cc'),
  dependencies: [base, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
