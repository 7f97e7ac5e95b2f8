protected_host_sources = files('ailments.cc', 'arrival.cc', 'container.cc', 'definition.cc', 'effects.cc', 'gate_script.cc', 'keeper.cc',
  'gate_place.cc', 'project_reader.cc', 'sight.cc', 'standby_verdict.cc', 'starter.cc', 'unit_keeper.cc',
  'lan_gateways.cc', 'network_plan.cc', 'provisions.cc', 'translation.cc',
  'caveats.cc', 'compose_text.cc', 'parent_entries.cc', 'parent_folders.cc', 'preparation.cc', 'start_order.cc')
protected_host_docker_sources = files('docker/docker_state.cc', 'docker/gate.cc', 'docker/host_keeper.cc', 'docker/injected_files.cc',
  'docker/marks.cc', 'docker/path_looks.cc', 'docker/recreation.cc', 'docker/traits_reader.cc')
protected_host_sources += files('rehearsal_request.cc', 'start_checks.cc', 'trials.cc')
protected_host_docker_sources += files('docker/rehearsal.cc')
