projects_sources = files('device_check.cc', 'lifecycle.cc', 'places.cc', 'project.cc', 'protection.cc', 'protection_checks.cc',
  'protection_plan.cc', 'readiness.cc', 'service_view.cc', 'standby_check.cc', 'sync_report.cc', 'takeover_checks.cc',
  'hosts/protected_host.cc', 'hosts/unit_answer.cc', 'hosts/unit_fates.cc', 'hosts/unit_follower.cc', 'hosts/unit_history.cc',
  'hosts/unit_on_copy.cc', 'hosts/unit_plan.cc', 'hosts/unit_request.cc', 'hosts/unit_status.cc', 'hosts/unit_warnings.cc',
  'operations/drill_plan.cc', 'operations/drill_record.cc', 'operations/operation.cc', 'operations/operation_report.cc',
  'operations/overlap.cc', 'operations/plans.cc', 'operations/runner.cc', 'operations/steps_command.cc', 'operations/steps_drill.cc',
  'operations/steps_move.cc', 'operations/steps_restore.cc', 'operations/steps_services.cc', 'operations/steps_update.cc',
  'operations/update_plan.cc', 'promotions.cc', 'starts.cc',
  'update_log.cc', 'update_schedule.cc')
