test('io', executable('test_io',
  files('http_client_test.cc', 'http_parser_test.cc', 'http_proxy_test.cc',
        'http_server_test.cc', 'http_test.cc', 'leader_bypass_test.cc', 'loop_test.cc', 'stream_test.cc'),
  dependencies: [io, json, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')
