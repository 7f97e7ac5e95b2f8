test('gossip', executable('test_gossip',
  files('announcement_test.cc', 'channel_test.cc', 'disseminator_test.cc', 'identity_test.cc', 'key_ring_test.cc', 'message_test.cc',
        'replay_window_test.cc', 'root_watch_test.cc', 'rumor_queue_test.cc', 'seal_test.cc', 'shared_ring_test.cc'),
  dependencies: [state, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
