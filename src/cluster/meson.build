cluster_lib = static_library('cluster',
  files('cluster_view.cc', 'host_calls.cc', 'host_evidence.cc', 'hub_answers.cc', 'image_choice.cc', 'image_lookups.cc', 'image_resolver.cc', 'port_probe.cc', 'site_probe.cc', 'survey.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base_json, io])
cluster = declare_dependency(link_with: cluster_lib, include_directories: inc, dependencies: [base_json, io, projects])
