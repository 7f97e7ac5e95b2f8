test('compose',
     executable('test_compose',
                files('fields_test.cc', 'merge_test.cc', 'stack_test.cc', 'variables_test.cc',
                      'wrong_test.cc'),
                cpp_pch: test_json_pch, dependencies
                : [ compose, test_deps ], link_args
                : exe_link_args, override_options
                : quick),
     suite
     : 'unit')
