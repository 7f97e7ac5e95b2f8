lease_sources = files('asker.cc', 'founding.cc', 'leases.cc', 'succession.cc', 'voter.cc', 'wire.cc')
