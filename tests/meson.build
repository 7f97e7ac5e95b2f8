# Tests run for moments, and there are as many of them as there is code to test.
quick = ['optimization=0']
# But these compute for long, and the linker gives the whole program a test's copy of an inline function.
computing = get_option('optimization') == '2' ? ['optimization=1'] : []

# No fuzzer runs the tests' code.
unfuzzed = declare_dependency(compile_args: get_option('fuzz') ? ['-fno-sanitize=fuzzer-no-link'] : [])

doctest_main = static_library('doctest_main', 'doctest_main.cc', dependencies: unfuzzed, override_options: ['optimization=1'])
# An assertion compiles to one call, without a try block of its own. Unoptimised code cannot be fortified.
test_deps = declare_dependency(link_with: doctest_main, dependencies: unfuzzed,
  compile_args: ['-DDOCTEST_CONFIG_SUPER_FAST_ASSERTS', '-U_FORTIFY_SOURCE'])

subdir('base')
subdir('io')
subdir('gossip')
subdir('membership')
subdir('models')
subdir('fuzz')
subdir('placement')
subdir('failover')
subdir('state')
subdir('schedules')
subdir('alerts')
subdir('history')
subdir('snapshots')
subdir('api')
subdir('projects')
subdir('protected_host')
subdir('dashboard')
subdir('engine')
subdir('overlay')
subdir('copier')
subdir('sim')
subdir('compose')
subdir('cli')
subdir('node')
subdir('agent')
