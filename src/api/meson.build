api_lib = static_library('api',
  files('api_server.cc', 'backup_api.cc', 'check_api.cc', 'docker_api.cc', 'docker_cluster.cc', 'docker_data.cc', 'docker_elsewhere.cc',
        'docker_distribution.cc', 'docker_json.cc', 'docker_networks.cc', 'docker_routes.cc', 'network_json.cc',
        'engine_memory.cc', 'event_stream.cc', 'filters.cc', 'home_check.cc', 'image_reference.cc', 'json.cc',
        'log_frames.cc', 'log_merge.cc', 'log_progress.cc', 'log_query.cc', 'log_stream.cc', 'lookup.cc',
        'metrics.cc', 'mode_check.cc',
        'names.cc', 'native_api.cc', 'native_json.cc', 'posted_data.cc', 'registry_auth.cc', 'run_options_check.cc', 'service_validate.cc', 'service_view.cc',
        'native_routes.cc', 'public_view.cc', 'route.cc', 'spec_keys.cc', 'template_check.cc', 'time_text.cc', 'versions.cc', 'words.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_pch: json_pch, dependencies: [base, io, state, json])
api = declare_dependency(link_with: api_lib, include_directories: inc,
  dependencies: [base, io, state, placement, overlay_plan, plan])
