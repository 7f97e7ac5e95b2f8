failover_sources = files('aftermath.cc', 'copy_moves.cc', 'copy_sets.cc', 'draft_forecast.cc', 'forecast.cc', 'next_step.cc', 'homecoming.cc', 'parent_rests.cc', 'part_fates.cc', 'policy.cc', 'reason.cc', 'storage.cc', 'storage_groups.cc', 'storage_hosts.cc', 'storage_rules.cc',
  'kept_data.cc', 'outside_writers.cc', 'preferred_move.cc', 'shared_writers.cc', 'unit_moves.cc')
