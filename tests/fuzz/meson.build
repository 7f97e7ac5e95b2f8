# One program a target: what it reads is said in its source, how they are run in run.py.
# Every build replays the kept inputs as a test.
if get_option('fuzz')
  fuzz_main = declare_dependency(link_args: '-fsanitize=fuzzer')
  replay_args = ['-runs=0']
else
  fuzz_main = declare_dependency(link_with: static_library('replay_main', 'replay_main.cc', override_options: quick))
  replay_args = []
endif
foreach name, uses : {'compose': compose, 'config': config, 'copier': copier, 'datagram': state, 'dns': overlay_dns, 'http': io, 'node': node,
                      'record': state, 'stream': state, 'template': base, 'cron': state, 'invitation': config, 'announcement': state, 'witness': node}
  target = executable('fuzz_' + name, name + '_fuzz.cc', dependencies: [uses, fuzz_main],
    cpp_args: '-U_FORTIFY_SOURCE', link_args: exe_link_args, override_options: get_option('fuzz') ? [] : quick)
  test('corpus_' + name, target, args: replay_args + [meson.current_source_dir() / 'corpus' / name], suite: 'corpus', timeout: 120)
endforeach
