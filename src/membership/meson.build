membership_lib = static_library('membership',
  files('claims.cc', 'config.cc', 'flaps.cc', 'knobs.cc', 'member_table.cc', 'nat_watch.cc', 'tunnel_watch.cc', 'probe.cc', 'revival.cc',
        'suspicion.cc', 'swim.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light,
  dependencies: [base, gossip])
membership = declare_dependency(link_with: membership_lib, include_directories: inc,
  dependencies: [base, gossip])
