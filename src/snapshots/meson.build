snapshots_lib = static_library('snapshots',
  files('label.cc', 'layout.cc', 'plan.cc', 'records.cc', 'restic_output.cc', 'retention.cc', 'setting.cc', 'definitions.cc',
        'restore_fit.cc', 'restore_plan.cc', 'restore_record.cc',
        'restore_paths.cc', 'restore_report.cc', 'verify_sample.cc', 'exclusions.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base, json])
snapshots = declare_dependency(link_with: snapshots_lib, include_directories: inc, dependencies: [base_json, state, failover, schedules])
