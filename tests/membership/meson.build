swim_net = static_library('swim_net', files('experiments.cc', 'net.cc', 'scale.cc'),
  include_directories: include_directories('..'), dependencies: [state, base, unfuzzed])
swim_net_dep = declare_dependency(link_with: swim_net, dependencies: [state, base])

test('membership', executable('test_membership',
  files('claims_test.cc', 'copy_test.cc', 'crash_test.cc', 'doubt_test.cc', 'experiments_test.cc', 'fault_test.cc', 'nat_watch_test.cc', 'tunnel_watch_test.cc', 'parts_test.cc', 'plain_test.cc',
        'scale_test.cc'),
  include_directories: include_directories('..'),
  dependencies: [swim_net_dep, test_deps], link_args: exe_link_args, override_options: computing), suite: 'unit')

# For bench/lifeguard.py and bench/load.py.
executable('swim_lab', files('lab_main.cc'), include_directories: include_directories('..'),
  dependencies: swim_net_dep, link_args: exe_link_args)
