# Two libraries: what to do is pure and leans on no engine; how to do it talks to Docker.
plan_lib = static_library('plan',
  files('plan.cc', 'reconcile.cc', 'reconcile_adopt.cc', 'reconcile_events.cc', 'reconcile_lease.cc',
        'reconcile_rollout.cc', 'rollout.cc',
        'go_template.cc', 'task.cc', 'task_data.cc', 'task_index.cc', 'volume_retention.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small,
  cpp_pch: std_pch, dependencies: [base])
plan = declare_dependency(link_with: plan_lib, include_directories: inc,
  dependencies: [base, state])

engine_docker_lib = static_library('engine_docker',
  files('container_spec.cc', 'docker_generic.cc', 'docker_host.cc', 'docker_lease.cc', 'docker_list.cc', 'docker_pull.cc',
        'docker_task.cc', 'guard.cc', 'guard_link.cc', 'guard_process.cc', 'image_fetch.cc', 'task_files.cc',
        'anonymous_volumes.cc', 'docker_volumes.cc', 'json_fields.cc', 'volume_links.cc', 'volume_remover.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_pch: json_pch, dependencies: [base, io, state, plan, json])
engine_docker = declare_dependency(link_with: engine_docker_lib, include_directories: inc,
  dependencies: [base, io, state, plan])
