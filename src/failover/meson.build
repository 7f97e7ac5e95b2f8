failover_lib = static_library('failover',
  files('aftermath.cc', 'copy_moves.cc', 'copy_sets.cc', 'draft_forecast.cc', 'forecast.cc', 'next_step.cc', 'homecoming.cc', 'policy.cc', 'reason.cc', 'storage.cc', 'storage_groups.cc', 'storage_hosts.cc', 'storage_rules.cc',
        'outside_writers.cc'),
  include_directories: inc, implicit_include_directories: false)
failover = declare_dependency(link_with: failover_lib, include_directories: inc, dependencies: [base, state, placement])
