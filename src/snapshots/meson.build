snapshots_sources = files('label.cc', 'layout.cc', 'plan.cc', 'records.cc', 'restic_output.cc', 'retention.cc', 'setting.cc', 'definitions.cc',
  'restore_fit.cc', 'restore_plan.cc', 'restore_record.cc',
  'restore_paths.cc', 'restore_report.cc', 'restore_scope.cc', 'verify_sample.cc', 'exclusions.cc', 'point_choice.cc')
