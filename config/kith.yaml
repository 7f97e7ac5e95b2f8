# kith.yaml: every key, its default, its unit, and when to change it. The same file goes on every
# host. `kith init > kith.yaml` makes a short one with a fresh key; `kith agent --check` says what
# is wrong with one, with the line. A test compares this file with the code.

# The cluster's name. Every packet authenticates it: clusters with different names never mix.
cluster: home

# The key that admits: 32 bytes in base64. Who has it is in. Either here, or in a file of its own
# (`key_file: /etc/kith/key`) that only root can read. It counts for new hosts: once `kith key
# rotate` has replaced it, the ring in data_dir goes before it, the agent says so, and the key for
# hosts still to come stands in data_dir/key.
key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
#key_file: /etc/kith/key

# Some of the hosts, to meet the cluster by: addresses or names, with `:port` where it is not
# gossip.port. Two or three are enough; one's own address among them is fine. They are dialled for
# ever, so two halves that lost each other meet again. Empty: a cluster of one, until others join it.
join: []

# Identity, documents and the roster. Losing it makes this host a new node. One agent a folder. Under
# systemd another one needs `ReadWritePaths=`: see config/kith.service.
data_dir: /var/lib/kith

node:
  # auto: the host's name. 1 to 63 letters, digits, `-`, `_`, `.`.
  name: auto
  # What the others reach this host by. auto: the address that leads to the first IPv4 address in `join`,
  # else that of the default route. Else an address of this host, or a network to pick it by, so that one file serves all hosts: 10.0.0.0/24. Of one
  # family on all hosts: IPv4, or IPv6 (fd00::1, fd00::/64), over which containers have IPv4 all the same.
  address: auto
  # The public address or DNS name of a host behind a port forward, or of a cloud host that does not have its public address on an
  # interface. auto: it has none, or node.address is public. none: a firewall lets no connection in, so use tunnels to every host.
  advertise: auto
  # For constraints such as `node.labels.disk == ssd`. `docker node update --label-add` wins over them.
  labels: {}
  # This host's share of the work against the others, 1 to 1000. auto: from its processors and
  # memory.
  weight: auto

gossip:
  # UDP and TCP. Open both between the hosts.
  port: 7117
  # lan: one building. wan: several sites, or round trips above 50 ms. edge: radio links that lose
  # packets; slower to call a host dead (7 s instead of 1.4), and slower to be wrong.
  profile: lan
  # Single knobs, which go before the profile, here with the values of `lan`. Durations in ms. Change
  # none before you have a reason.
  # From one probe to the next, up to 16 members; above them, probe_interval_large_ms.
  #probe_interval_ms: 300
  #probe_interval_large_ms: 500
  # A direct probe waits rtt_multiple x the measured round trip, within these bounds.
  #direct_timeout_min_ms: 100
  #direct_timeout_max_ms: 500
  #rtt_multiple: 4
  # Pings a direct probe sends in that time. More forgive lost packets.
  #direct_pings: 2
  # How long the probe through others waits, how many others, in how many rounds.
  #indirect_timeout_ms: 200
  #indirect_peers: 3
  #indirect_rounds: 2
  # How long a suspect may still answer before it is dead, once others confirm; without them
  # suspicion_max_factor times as long. Raise it where hosts stall for seconds.
  #suspicion_min_ms: 900
  #suspicion_max_factor: 2
  #confirmations: 2
  # Members that look for themselves as soon as they hear of a suspicion.
  #confirmers: 3
  # The last pings to a suspect, and the time they are spread over.
  #last_pings: 4
  #last_ping_window_ms: 450
  # How far a node that is itself slow stretches its patience with others.
  #max_health_multiplier: 3
  # A loop that woke this late voids its probes and accuses nobody.
  #stall_threshold_ms: 150
  # The longest pause between two tries to reach a dead node.
  #dead_ping_max_ms: 5000
  # While there is news: every so often, to so many members, each piece this x log10(n + 1) times.
  #gossip_interval_ms: 100
  #gossip_fan_out: 3
  #retransmit_factor: 6
  # Members told at once of a suspicion, a death, a return.
  #urgent_fan_out: 4

engine:
  # The host's own Docker. none: a witness, which keeps the cluster's records and runs nothing.
  docker: unix:///var/run/docker.sock

images:
  # This host fetches the images that it would need if another host failed. It fetches none that
  # would take its unused fetched images above this many MiB. 0: no background fetches.
  standby_mb: 10240
  # on: images that kith fetched are removed once no service or rollback needs them. Images that you
  # pulled or built always stay.
  cleanup: on

volumes:
  # TCP. The copier listens here, on hosts that send or receive volumes. Hosts may differ.
  port: 7120
  # The most that this host sends for moves and standby copies together, in Mbit/s. 0: no limit.
  bandwidth_mbit: 0

api:
  # Docker's API for the whole cluster: DOCKER_HOST=unix:///run/kith/docker.sock
  socket: /run/kith/docker.sock
  # The dashboard, which needs a login from `kith ui`, and read-only HTTP without authentication:
  # metrics, status, nodes, services, tasks and events (docs/reference/http-api.md). off: no listener.
  listen: 127.0.0.1:7118
  # The DNS names under which browsers reach that listener, such as [nas.lan]. Addresses, localhost
  # and the names of nodes always work.
  names: []

overlay:
  # Where the subnets of overlay networks come from, unless one is named with --subnet. Change it if
  # your networks are in it; the hosts' own routes are avoided anyway. The same on every host.
  pool: 10.192.0.0/10
  # Bits of a network's subnet, and of a host's part of it: with these, 64 networks in the pool, 254
  # hosts, and 253 containers of a network on each host. For more networks: 18 and 26.
  network_prefix: 16
  node_prefix: 24
  # UDP port of the packets between the hosts' containers (VXLAN). Open it between them. Some
  # hypervisors drop the usual 4789 and 8472.
  port: 7119
  # Of the network between the hosts, in bytes. auto: that of the interface with node.address, the
  # smallest of all hosts'. A smaller number where something between them carries less.
  mtu: auto
  # on: of TCP between containers of two hosts, your firewalls decide about the first packets; the
  # rest goes past them, which carries 10% more. So a rule that you add ends no connection that is
  # there already. off: all packets pass them; to turn it off ends some connections, once. Linux
  # before 5.10 has no such short way.
  shortcut: on
  # per-network: only networks with `--opt encrypted`, and whatever crosses NAT. all: every network, ingress included.
  encrypt: per-network
  # UDP port of the WireGuard tunnels, on hosts that encrypt. Open it between them. Hosts may differ.
  wireguard_port: 7121

log:
  # error, warn, info, debug or trace. debug adds each step of a task in Docker; trace adds every gossip packet.
  level: info
  # text: for people. json: a line of JSON each.
  format: text
