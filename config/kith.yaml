# kith.yaml: every key, with its default and when to change it. All hosts can use the same file.
# `kith init > kith.yaml` writes a short, private one with a new cluster key. `kith agent --check` prints what it
# has read from a file, and names the line of each error.

# The cluster's name. Every packet authenticates it: clusters with different names never mix.
cluster: home

# The cluster key: 32 bytes in base64. Anyone who has it can join, and gets root on every host. Set it
# here, or name a file that only root can read with `key_file`. After `kith key rotate`, the keyring in
# data_dir takes precedence and the agent warns of the old key here. New hosts then need data_dir/key.
key: AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=
#key_file: /etc/kith/key

# Addresses or names of hosts to contact, with `:port` if it differs from gossip.port. Hosts on one LAN
# need none. Across networks, two or three are enough, and this host may be among them. They are retried
# forever, so that the cluster reconnects after a partition.
join: []

# on: while this host knows no other or misses one, it broadcasts an encrypted announcement to gossip.port
# on its LANs with private addresses. Hosts with the same cluster name, key and port then connect to it.
# off: it neither announces itself nor answers, so it needs `join`.
discovery: on

# on: this host is a witness, which only votes. `kith install --witness` and `kith init --witness` set this.
# `key` then comes from its invitation, and is worthless once the witness has joined.
witness: off

# Holds the node's identity and the cluster's state. If it is lost, this host becomes a new node. Each
# agent needs its own. Under systemd, another folder needs `ReadWritePaths=`: see config/kith.service.
data_dir: /var/lib/kith

node:
  # auto: the host's name. 1 to 63 letters, digits, `-`, `_`, `.`.
  name: auto
  # The address at which other hosts reach this one. auto: the source address of the route to the first
  # IPv4 address in `join`, or else of the default route. If the other hosts turn out to be on another of
  # this host's LANs, it moves to its address there and keeps that. A subnet such as 10.0.0.0/24 selects
  # this host's address in it, so that one file serves all hosts. Use IPv4 on all hosts or IPv6 on all
  # (fd00::1, fd00::/64). Containers use IPv4 either way.
  address: auto
  # The public address or DNS name of a host behind a port forward, or of a cloud host that does not have its public address on an
  # interface. auto: it has none, or node.address is public. none: a firewall lets no connection in, so use tunnels to every host.
  advertise: auto
  # For constraints such as `node.labels.disk == ssd`. `docker node update --label-add` overrides them.
  labels: {}
  # This host's relative share of tasks, 1 to 1000. auto: derived from its processors and memory.
  weight: auto

gossip:
  # UDP and TCP. Open both between the hosts, and UDP also for the LAN's broadcasts.
  port: 7117
  # lan: one building. wan: several sites, or round trips above 50 ms. edge: radio links that lose
  # packets. A host that stops answering probes is declared dead after 1.2 s with lan, and 6.5 s with edge.
  profile: lan
  # These keys override the profile, and rarely need a change. The values shown are those of `lan`.
  # The time between probes: the first key with up to 16 members, the second with more.
  #probe_interval_ms: 300
  #probe_interval_large_ms: 500
  # A direct probe waits rtt_multiple x the measured round trip, within these bounds.
  #direct_timeout_min_ms: 100
  #direct_timeout_max_ms: 500
  #rtt_multiple: 4
  # The number of pings in a direct probe. More pings tolerate more packet loss.
  #direct_pings: 2
  # Indirect probes: the timeout, how many members are asked, and in how many rounds.
  #indirect_timeout_ms: 200
  #indirect_peers: 3
  #indirect_rounds: 2
  # The time until a suspect is declared dead, once other members confirm. Unconfirmed, it is
  # suspicion_max_factor times as long. Raise it where hosts stall for seconds.
  #suspicion_min_ms: 900
  #suspicion_max_factor: 2
  #confirmations: 2
  # How many members probe a suspect as soon as they learn of the suspicion.
  #confirmers: 3
  # The last pings to a suspect, and the time they are spread over.
  #last_pings: 4
  #last_ping_window_ms: 450
  # The largest factor by which a node that is itself slow extends its timeouts.
  #max_health_multiplier: 3
  # An agent that stalled for this long discards its pending probes instead of suspecting members.
  #stall_threshold_ms: 150
  # The longest pause between two tries to reach a dead node.
  #dead_ping_max_ms: 5000
  # Updates are gossiped at this interval to this many members, each retransmit_factor x log10(n + 1) times.
  #gossip_interval_ms: 100
  #gossip_fan_out: 3
  #retransmit_factor: 6
  # How many members are notified at once when a node is suspected, dies or returns.
  #urgent_fan_out: 4

engine:
  # The host's own Docker. none: a full member that runs no containers.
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
  # Each primary and standby copy is read and checked in the background this often. 0: never.
  scrub_hours: 168
  # The most that those checks read on this host, in Mbit/s.
  scrub_mbit: 64
  # on: read only the changed ranges of large files, where the kernel reports them. off: read them whole.
  ranges: on
  # The longest that a copy reads while its service is frozen, from 200 to 60000.
  # A copy that lags by a minute may take 15 times as long, up to 30 s.
  max_freeze_ms: 2000
  # The most of each disk that restore points take on this host, from 0 to 50. auto: 10, and 0 on an SD card.
  points_percent: auto
  # The time between two restore points of a project that changes, from 1 to 3600.
  points_interval_s: 60

api:
  # Docker's API for the whole cluster: DOCKER_HOST=unix:///run/kith/docker.sock
  socket: /run/kith/docker.sock
  # The dashboard, which needs a login from `kith ui`. off: no listener. If you set an address, even this
  # one, it also serves read-only HTTP without a login, as Prometheus needs: metrics, status, nodes,
  # services, tasks and events (docs/reference/http-api.md).
  #listen: 127.0.0.1:7118
  # The DNS names under which browsers reach that listener, such as [nas.lan]. Addresses, localhost
  # and the names of nodes always work.
  names: []

overlay:
  # The address pool for overlay networks without --subnet. Change it if it overlaps your own networks;
  # kith avoids the hosts' routes by itself. Use the same pool on every host.
  pool: 10.192.0.0/10
  # Prefix lengths of a network's subnet and of each host's part. The defaults allow 64 networks, 254
  # hosts, and 253 containers of a network on each host. For more networks: 18 and 26.
  network_prefix: 16
  node_prefix: 24
  # UDP port of the packets between the hosts' containers (VXLAN). Without encryption, open it between them. Some
  # hypervisors drop the usual 4789 and 8472.
  port: 7119
  # The MTU of the network between the hosts, in bytes. auto: the smallest MTU of the hosts' node.address
  # interfaces, and at most 1500. Set a number if the path between them carries less, or for jumbo frames.
  mtu: auto
  # The eBPF fast path, which needs Linux 5.10. on: established TCP connections between containers on
  # different hosts bypass the firewall, for more throughput. A new firewall rule then affects only new
  # connections. off: the firewall sees every packet. Turning it off ends some open connections.
  shortcut: on
  # auto: encrypt every network, ingress included; a cluster that still sends clear text proves its tunnels first. all: without that proof.
  # per-network: only networks with `--opt encrypted`, and whatever crosses NAT.
  encrypt: auto
  # UDP port of the WireGuard tunnels. Open it between them. Hosts may differ.
  wireguard_port: 7121

log:
  # error, warn, info, debug or trace. debug adds each step of a task in Docker; trace adds every gossip packet.
  level: info
  # text, or json for one JSON object per line.
  format: text
