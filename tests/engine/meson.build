test('engine', executable('test_engine',
  files('plan_test.cc', 'reconcile_adopt_test.cc', 'reconcile_rollout_test.cc', 'reconcile_test.cc', 'rollout_test.cc', 'task_data_test.cc',
        'reconcile_data_test.cc', 'reconcile_start_test.cc', 'sides_test.cc', 'volume_retention_test.cc', 'world.cc', 'world_test.cc'),
  dependencies: [plans, test_deps], link_args: exe_link_args, override_options: sanitized ? quick : computing),
  env: sanitized ? ['KITH_SEEDS=30'] : [], suite: 'unit', timeout: 300)

test_engine_docker = executable('test_engine_docker',
  files('container_spec_test.cc', 'docker_engine.cc', 'docker_fault_test.cc', 'docker_generic_test.cc',
        'docker_stop_test.cc', 'docker_variants_test.cc', 'docker_volumes_test.cc',
        'docker_images_test.cc', 'dockerd_test.cc', 'image_fetch_test.cc', 'path_survey_test.cc', 'scripted_engine.cc', 'instances_test.cc'),
  cpp_args: '-DKITH_ENGINE_SAMPLES="@0@"'.format(meson.current_source_dir() / 'samples'),
  dependencies: [engine_docker, json, test_deps], link_args: exe_link_args, override_options: quick)
test('engine_docker', test_engine_docker, args: '--test-suite-exclude=dockerd', suite: 'unit')
# A real engine of its own: what is left when the test ends, the kernel ends with the namespaces.
test('dockerd', find_program('unshare'),
  args: ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc',
         'sh', '-c', '"$0" "$@"; exit $?', test_engine_docker.full_path(), '--test-suite=dockerd'],
  depends: test_engine_docker, suite: 'docker', timeout: 300, is_parallel: false)
guard_program = executable('guard_program', 'guard_program.cc', dependencies: engine_docker, link_args: exe_link_args)
test('guard', executable('test_guard', 'docker_lease_test.cc', 'guard_link_test.cc', 'guard_test.cc', 'scripted_engine.cc',
  cpp_args: '-DKITH_GUARD_PROGRAM="@0@"'.format(guard_program.full_path()),
  dependencies: [engine_docker, json, test_deps], link_args: exe_link_args, override_options: quick), depends: guard_program, suite: 'unit', timeout: 90)
