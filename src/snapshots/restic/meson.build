restic_sources = files('build_export.cc', 'local_parts.cc', 'part_upload.cc', 'repository_upkeep.cc', 'restic.cc', 'restore_download.cc', 'restore_steps.cc',
  'setting_change.cc', 'snapshot_driver.cc', 'snapshot_state.cc', 'snapshot_taker.cc',
  'restore_export.cc', 'restore_job.cc', 'restore_listing.cc', 'restore_source.cc', 'restore_verify.cc',
  'rclone_config.cc', 'repository_keys.cc', 'point_notes.cc', 'point_source.cc')
