history_sources = files('account.cc', 'entries.cc', 'incidents.cc', 'recorder.cc')
