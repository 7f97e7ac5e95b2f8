# Rules that no test of single steps can prove, in virtual time of their own.
# src/lease once more, so that its defects can be planted in every build.
lease_core = files('../../src/lease/asker.cc', '../../src/lease/founding.cc', '../../src/lease/leases.cc',
                   '../../src/lease/succession.cc', '../../src/lease/voter.cc', '../../src/lease/wire.cc')
if not get_option('defects')
  lease_core += files('../../src/base/defects.cc')
endif
test('models', executable('test_models',
  files('announcement_test.cc', 'founding_test.cc', 'lease.cc', 'lease_script.cc', 'lease_test.cc', 'lease_world.cc', 'rollout.cc',
        'rollout_check.cc', 'rollout_test.cc', 'rollout_world.cc') + lease_core,
  include_directories: inc, cpp_args: '-DKITH_DEFECTS',
  dependencies: [base, test_deps], link_args: exe_link_args, override_options: computing),
  args: sanitized ? ['--test-case-exclude=lease: each seeded defect is found'] : [], suite: 'unit')
