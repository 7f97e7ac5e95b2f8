lease_lib = static_library('lease',
  files('asker.cc', 'founding.cc', 'leases.cc', 'succession.cc', 'voter.cc', 'wire.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light)
lease = declare_dependency(link_with: lease_lib, include_directories: inc, dependencies: [base])
