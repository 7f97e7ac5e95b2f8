probes_sources = files('cluster_view.cc', 'comparisons.cc', 'elsewhere.cc', 'host_evidence.cc', 'hub_answers.cc', 'image_choice.cc', 'image_lookups.cc', 'image_resolver.cc', 'port_probe.cc', 'site_probe.cc', 'survey.cc',
  'image_updates.cc', 'tag_check.cc')
