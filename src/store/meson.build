store_sources = files('doc_digest.cc', 'doc_namesakes.cc', 'doc_removal.cc', 'doc_store.cc', 'observed_store.cc', 'sync.cc', 'sync_frame.cc',
  'tombstones.cc', 'watermarks.cc')
database_sources = files('at_rest.cc', 'persist.cc')
