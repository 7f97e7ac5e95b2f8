api_lib = static_library('api',
  files('api_server.cc', 'native/backup_api.cc', 'native/check_api.cc', 'docker/docker_api.cc', 'docker/docker_cluster.cc', 'docker/docker_data.cc', 'docker/docker_elsewhere.cc',
        'docker/docker_distribution.cc', 'docker/docker_json.cc', 'docker/docker_networks.cc', 'docker/docker_routes.cc', 'network_json.cc',
        'docker/engine_memory.cc', 'event_stream.cc', 'filters.cc', 'validate/home_check.cc', 'validate/image_reference.cc', 'json.cc',
        'logs/log_frames.cc', 'logs/log_merge.cc', 'logs/log_progress.cc', 'logs/log_query.cc', 'logs/log_stream.cc', 'lookup.cc',
        'native/metrics.cc', 'validate/mode_check.cc',
        'names.cc', 'native/native_api.cc', 'native/native_json.cc', 'validate/posted_data.cc', 'registry_auth.cc', 'validate/run_options_check.cc', 'validate/service_validate.cc', 'service_view.cc',
        'native/native_routes.cc', 'native/public_view.cc', 'route.cc', 'validate/spec_keys.cc', 'validate/template_check.cc', 'time_text.cc', 'docker/versions.cc', 'words.cc',
        'cluster_socket/container.cc', 'cluster_socket/container_index.cc', 'cluster_socket/container_inspector.cc',
        'cluster_socket/container_json.cc', 'cluster_socket/discovery_api.cc', 'cluster_socket/standalone_watch.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_pch: json_pch, dependencies: [base, io, state, json])
api = declare_dependency(link_with: api_lib, include_directories: inc,
  dependencies: [base, io, state, placement, overlay_plan, plan])
