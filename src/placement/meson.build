placement_lib = static_library('placement',
  files('assign.cc', 'assigner.cc', 'constraint.cc', 'eligibility.cc', 'explain.cc', 'placer.cc', 'preference.cc', 'rebalance.cc', 'ring.cc', 'view.cc'),
  include_directories: inc, implicit_include_directories: false)
placement = declare_dependency(link_with: placement_lib, include_directories: inc, dependencies: [base, state])
