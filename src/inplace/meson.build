inplace_sources = files('ailments.cc', 'container.cc', 'definition.cc', 'gate_script.cc',
  'docker/docker_state.cc', 'docker/gate.cc', 'docker/host_keeper.cc', 'docker/injected_files.cc', 'docker/marks.cc',
  'docker/project_reader.cc', 'docker/recreation.cc', 'docker/starter.cc', 'docker/unit_keeper.cc')
