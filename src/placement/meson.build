placement_lib = static_library('placement',
  files('assign.cc', 'assigner.cc', 'copy_moves.cc', 'copy_sets.cc', 'eligibility.cc', 'explain.cc', 'placer.cc', 'preference.cc', 'rebalance.cc', 'ring.cc',
        'storage.cc', 'storage_groups.cc', 'storage_hosts.cc', 'storage_rules.cc', 'view.cc',
        'constraint.cc'),
  include_directories: inc, implicit_include_directories: false)
placement = declare_dependency(link_with: placement_lib, include_directories: inc, dependencies: [base, state])
