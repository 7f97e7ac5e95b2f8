gossip_sources = files('announcement.cc', 'channel.cc', 'crypto.cc', 'disseminator.cc', 'identity.cc', 'key_ring.cc', 'message.cc',
  'replay_window.cc', 'root_watch.cc', 'rumor_queue.cc', 'seal.cc', 'shared_ring.cc', 'shared_ring_bytes.cc')
