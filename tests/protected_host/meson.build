test('protected_host', executable('test_protected_host',
  files('definition_test.cc', 'gate_test.cc', 'keeper_test.cc', 'unit_test.cc', '../sim/fake_docker.cc', '../sim/keeper_driver.cc'),
  files('same_container_test.cc', 'standby_verdict_test.cc', 'translation_test.cc'),
  files('engines_test.cc', 'gate_place_test.cc'),
  cpp_args: '-DKITH_ENGINE_SAMPLES="@0@"'.format(meson.project_source_root() / 'tests/engine/samples'),
  dependencies: [api, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
