test('placement',
     executable('test_placement',
                files('assign_property_test.cc', 'assign_test.cc', 'constraint_test.cc',
                      'explain_test.cc', 'placer_test.cc', 'priority_test.cc', 'rebalance_test.cc', 'ring_test.cc', 'wishes_test.cc'),
                dependencies
                : [placement, test_deps], link_args
                : exe_link_args, override_options
                : computing),
     suite
     : 'unit')

# `./run bench placement`
executable('bench_placement', 'bench_placement.cc', dependencies: [placement], link_args: exe_link_args)
