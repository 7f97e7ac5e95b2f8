inplace_lib = static_library('inplace',
  files('ailments.cc', 'container.cc', 'definition.cc', 'gate_script.cc',
        'docker/docker_state.cc', 'docker/gate.cc', 'docker/host_keeper.cc', 'docker/injected_files.cc', 'docker/marks.cc',
        'docker/project_reader.cc', 'docker/recreation.cc', 'docker/starter.cc', 'docker/unit_keeper.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base_json, io])
inplace = declare_dependency(link_with: inplace_lib, include_directories: inc, dependencies: [projects, volumes])
