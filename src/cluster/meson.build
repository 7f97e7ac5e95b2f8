cluster_sources = files('host_calls.cc')
