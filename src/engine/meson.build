# Two parts: what to do is pure and leans on no engine; how to do it talks to Docker.
plan_sources = files('plan.cc', 'reconcile.cc', 'reconcile_adopt.cc', 'reconcile_events.cc', 'reconcile_lease.cc',
  'reconcile_image.cc', 'reconcile_depends.cc', 'reconcile_lead.cc', 'reconcile_rollout.cc', 'rollout.cc', 'sides.cc',
  'go_template.cc', 'task.cc', 'task_data.cc', 'task_index.cc', 'volume_retention.cc')

engine_docker_sources = files('docker/container_spec.cc', 'docker/docker_generic.cc', 'docker/docker_host.cc', 'docker/docker_lease.cc', 'docker/docker_list.cc', 'docker/docker_pull.cc',
  'docker/docker_task.cc', 'guard/guard.cc', 'guard/guard_link.cc', 'guard/guard_process.cc', 'docker/image_fetch.cc', 'docker/task_files.cc',
  'docker/docker_images.cc', 'docker/image_disk.cc', 'docker/image_pull.cc', 'docker/image_search.cc', 'docker/image_supply.cc',
  'docker/anonymous_volumes.cc', 'docker/docker_volumes.cc', 'docker/volume_links.cc', 'docker/volume_remover.cc',
  'docker/early_check.cc', 'docker/path_pool.cc', 'docker/path_survey.cc', 'docker/storage_probe.cc', 'guard/fence.cc', 'guard/group.cc',
  'docker/docker_one_off.cc', 'docker/log_rotation.cc', 'docker/docker_execs.cc',
  'docker/instances.cc', 'docker/docker_one_writer.cc', 'docker/image_archive.cc', 'docker/host_devices.cc')
