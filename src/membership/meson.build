membership_sources = files('claims.cc', 'config.cc', 'flaps.cc', 'knobs.cc', 'member_table.cc', 'nat_watch.cc', 'tunnel_watch.cc', 'probe.cc', 'revival.cc',
  'suspicion.cc', 'swim.cc')
