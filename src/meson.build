# Each folder lists its sources. Small folders share a library, because each unit pays for the headers again.
# tests/layers.py checks which folder may include which.
inc = include_directories('.')

# Code that waits for a person, Docker or the network is optimised less, and so compiles sooner.
# The simulator's own build optimises everything.
light = get_option('buildtype') == 'release' and get_option('optimization') != '0' and not get_option('defects') ? ['optimization=1'] : []

foreach folder : ['base', 'io', 'gossip', 'membership', 'lease', 'state', 'store', 'placement', 'failover', 'schedules', 'overlay', 'engine', 'copier',
                  'report', 'history', 'alerts', 'snapshots', 'projects', 'protected_host', 'cluster', 'probes', 'snapshots/restic', 'alerts/delivery', 'node', 'api', 'dashboard',
                  'compose', 'cli', 'agent', 'setup']
  subdir(folder)
endforeach

waiting = light + unoptimized
# Each with its sources, its options and the libraries whose headers it reads.
libraries = {
  'base': [base_sources, [], [xxhash, json]],
  'io': [io_sources, light, [uv, cares, threads, llhttp, absl, json]],
  'protocols': [base_json_sources + gossip_sources + membership_sources + lease_sources + schedules_sources, light, [json, msgpack, sodium]],
  'specs': [specs_sources + database_sources, light, [json, msgpack, sodium, sqlite]],
  'state': [state_sources + store_sources, [], [json, msgpack, sodium, sqlite]],
  'placement': [placement_sources + failover_sources, [], []],
  'plans': [overlay_plan_sources + overlay_names_sources + plan_sources, light, []],
  'projects': [snapshots_sources + projects_sources + protected_host_sources + report_sources + history_sources, waiting, [json]],
  'node': [node_sources, light, [json]],
  'compose': [compose_sources, light, [json, yaml]],
  'netlink': [netlink_sources, light, []],
  'overlay_dns': [overlay_dns_sources, light, [uv, cares, threads]],
  'overlay_drivers': [overlay_nft_sources + overlay_host_sources + overlay_edge_sources + overlay_wireguard_sources, waiting, [uv, json, threads]],
  'engine_docker': [engine_docker_sources, waiting, [uv, json, yaml, threads]],
  'volume_tree': [tree_sources, [], [sqlite, xxhash, threads]],
  'copier': [copier_sources, waiting, [uv, json, sodium, threads]],
  'output': [output_sources, waiting, [uv, json, sodium, threads]],
  'reporting': [alerts_sources + alert_delivery_sources + cluster_sources + probes_sources + dashboard_sources, waiting, [uv, json, sodium, threads]],
  'data_drivers': [restic_sources + protected_host_docker_sources, waiting, [uv, json, threads]],
  'api': [api_sources, waiting, [uv, json, threads]],
  'cli': [cli_sources, waiting, [uv, json, cli11, threads]],
  'config': [config_sources, light, [uv, yaml, threads]],
  'agent': [agent_sources + setup_sources, waiting, [uv, json, sodium, yaml, spdlog, threads]],
}
lib = {}
foreach name, made_of : libraries
  lib += {name: static_library(name, made_of[0], override_options: made_of[1], dependencies: made_of[2],
    include_directories: inc, implicit_include_directories: false)}
endforeach

# What a program links to use a folder.
base = declare_dependency(link_with: lib['base'], include_directories: inc)
io = declare_dependency(link_with: lib['io'], dependencies: [base, uv, cares, threads])
state = declare_dependency(link_with: [lib['state'], lib['specs'], lib['protocols']], dependencies: [base, sqlite])
placement = declare_dependency(link_with: lib['placement'], dependencies: state)
plans = declare_dependency(link_with: lib['plans'], dependencies: placement)
projects = declare_dependency(link_with: lib['projects'], dependencies: plans)
node = declare_dependency(link_with: lib['node'], dependencies: projects)
compose = declare_dependency(link_with: lib['compose'], dependencies: [base, json])
overlay_dns = declare_dependency(link_with: lib['overlay_dns'], dependencies: [plans, io])
overlay_drivers = declare_dependency(link_with: [lib['overlay_drivers'], lib['netlink']], dependencies: overlay_dns)
engine_docker = declare_dependency(link_with: lib['engine_docker'], dependencies: overlay_drivers)
copier = declare_dependency(link_with: [lib['copier'], lib['output'], lib['volume_tree']], dependencies: [overlay_drivers, state, io, sodium, xxhash])
api = declare_dependency(link_with: [lib['api'], lib['reporting'], lib['data_drivers']], dependencies: [projects, engine_docker, copier])
cli = declare_dependency(link_with: lib['cli'], dependencies: [api, compose])
config = declare_dependency(link_with: [lib['config'], lib['netlink']], dependencies: [state, io])
agent = declare_dependency(link_with: lib['agent'], dependencies: [node, config, cli])

commit = vcs_tag(input: 'agent/commit.cc.in', output: 'commit.cc', fallback: 'unknown',
  command: ['sh', '-c', 'git -C "$0" --git-dir=.git describe --always --dirty --abbrev=12 --exclude=*', meson.project_source_root()])

kith = executable('kith', 'agent/main.cc', commit,
  include_directories: inc, implicit_include_directories: false,
  dependencies: [agent, sodium], link_args: exe_link_args, override_options: light + ['unity=off'], install: true)
