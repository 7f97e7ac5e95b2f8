unit_files = files('../../config/kith.service', '../../config/kith-copier.service', '../../config/kith-handover.service',
  '../../config/kith-last-round.service', '../../config/kith-wireguard.service')
handover_drop_in = files('../../config/kith-handover.conf')
openrc_scripts = files('../../config/kith.openrc', '../../config/kith-copier.openrc', '../../config/kith-wireguard.openrc')
embedded_units = custom_target('embedded_units', input: unit_files + handover_drop_in + openrc_scripts,
  output: 'units.cc',
  command: [import('python').find_installation(), files('embed_units.py'), '@INPUT@', '@OUTPUT@'])

setup_sources = files('docker_context.cc', 'file_changes.cc', 'install.cc', 'layout.cc', 'membership.cc', 'preflight.cc', 'systemd.cc',
  'gate_path.cc', 'reset.cc', 'stranded_projects.cc', 'gate_removal.cc', 'cluster_calls.cc', 'init_system.cc', 'joining.cc', 'openrc.cc',
  'leftovers.cc', 'purge.cc', 'witness_conversion.cc') + [embedded_units]
