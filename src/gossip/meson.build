gossip_lib = static_library('gossip',
  files('channel.cc', 'crypto.cc', 'disseminator.cc', 'identity.cc', 'key_ring.cc', 'message.cc',
        'replay_window.cc', 'root_watch.cc', 'rumor_queue.cc', 'seal.cc', 'shared_ring.cc', 'shared_ring_bytes.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light,
  dependencies: [base, sodium, msgpack])
gossip = declare_dependency(link_with: gossip_lib, include_directories: inc, dependencies: [base])
