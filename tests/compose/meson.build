test('compose', executable('test_compose',
  files('build_test.cc', 'fields_test.cc', 'merge_test.cc', 'project_test.cc', 'stack_test.cc', 'variables_test.cc', 'wrong_test.cc'),
  dependencies: [compose, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')

read_stack = executable('read_stack', 'read_stack.cc', dependencies: [cli, json, unfuzzed],
  link_args: exe_link_args, override_options: quick)
foreach name : ['against_compose', 'reference_page']
  test(name, find_program('python3'), args: [files('test_' + name + '.py'), read_stack.full_path()], depends: read_stack,
       timeout: 300, suite: 'unit')
endforeach
