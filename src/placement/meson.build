placement_sources = files('assign.cc', 'assigner.cc', 'constraint.cc', 'eligibility.cc', 'explain.cc', 'placer.cc', 'preference.cc', 'priority.cc', 'rebalance.cc', 'ring.cc', 'view.cc', 'wishes.cc')
