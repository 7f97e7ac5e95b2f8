history_sources = files('account.cc', 'incidents.cc', 'recorder.cc')
