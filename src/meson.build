# One static library a folder; each names the folders it may lean on, lowest first.
# tests/layers checks the includes against the same directions.
inc = include_directories('.')

# Code that waits for a person, Docker or the network is optimised less, and so compiles sooner.
# The simulator's own build optimises everything.
light = get_option('buildtype') == 'release' and get_option('optimization') != '0' and not get_option('defects') ? ['optimization=1'] : []

subdir('base')
subdir('io')
subdir('gossip')
subdir('membership')
subdir('lease')
subdir('state')
subdir('placement')
subdir('failover')
subdir('schedules')
subdir('overlay')
subdir('engine')
subdir('volumes')
subdir('alerts')
subdir('snapshots')
subdir('projects')
subdir('inplace')
subdir('cluster')
subdir('snapshots/restic')
subdir('alerts/delivery')
subdir('node')
subdir('api')
subdir('dashboard')
subdir('compose')
subdir('cli')
subdir('agent')
subdir('agent/setup')

commit = vcs_tag(input: 'agent/commit.cc.in', output: 'commit.cc', fallback: 'unknown',
  command: ['sh', '-c', 'git -C "$0" --git-dir=.git describe --always --dirty --abbrev=12 --exclude=*', meson.project_source_root()])

kith = executable('kith', 'agent/main.cc', commit,
  include_directories: inc, implicit_include_directories: false,
  dependencies: [agent, cli, setup, sodium], link_args: exe_link_args, override_options: light + ['unity=off'], install: true)
