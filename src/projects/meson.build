projects_sources = files('device_check.cc', 'drill_plan.cc', 'drill_record.cc', 'lifecycle.cc', 'places.cc', 'project.cc', 'protection.cc', 'protection_checks.cc',
  'protection_plan.cc', 'readiness.cc', 'service_view.cc', 'standby_check.cc', 'takeover_checks.cc',
  'operation.cc', 'operation_report.cc', 'overlap.cc', 'plans.cc', 'runner.cc',
  'steps_command.cc', 'steps_drill.cc', 'steps_move.cc', 'steps_restore.cc', 'steps_services.cc',
  'unit_fates.cc', 'unit_follower.cc', 'unit_on_copy.cc', 'unit_plan.cc', 'unit_request.cc', 'unit_status.cc',
  'unit_warnings.cc', 'owners_words.cc', 'protected_host.cc', 'unit_answer.cc', 'unit_history.cc')
