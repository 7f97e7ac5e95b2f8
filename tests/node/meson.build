test('node', executable('test_node',
  files('controllers_test.cc', 'copies_test.cc', 'edits_test.cc', 'encryption_test.cc', 'images_test.cc', 'links_test.cc', 'restore_test.cc', 'storage_test.cc', 'peer_check_test.cc',
        'fitness_test.cc', 'identity_test.cc',
        'invitations_test.cc', 'output_test.cc'),
  dependencies: [node, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
