# What `meson install` puts beside the program. packages.py lays a .deb out in the same way.
prefix = get_option('prefix')
share = get_option('datadir')
foreach unit : unit_files
  custom_target(input: unit, output: '@PLAINNAME@', capture: true,
    command: ['sed', 's|/usr/local/bin/|@0@/|'.format(prefix / get_option('bindir')), '@INPUT@'],
    install: true, install_dir: 'lib/systemd/system')
endforeach
foreach folder : ['mount.d', 'wg-quick@.service.d', 'openvpn@.service.d', 'openvpn-client@.service.d']
  install_data(handover_drop_in, install_dir: 'lib/systemd/system' / folder)
endforeach
install_man('../docs/kith.1')
install_data('../config/kith.yaml', install_dir: share / 'doc/kith')

if meson.can_run_host_binaries()
  foreach shell, place : {'bash': ['bash-completion/completions', 'kith'],
                          'zsh': [prefix == '/usr' ? 'zsh/vendor-completions' : 'zsh/site-functions', '_kith'],
                          'fish': ['fish/vendor_completions.d', 'kith.fish']}
    custom_target('completions_' + shell, output: place[1], capture: true, command: [kith, 'completions', shell],
      install: true, install_dir: share / place[0])
  endforeach
endif
