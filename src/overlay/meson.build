# What should be is pure and leans on no kernel; how to make it so talks to one.
overlay_plan_sources = files('plan/address_plan.cc', 'plan/addresses.cc', 'plan/forwarding.cc', 'plan/host_records.cc', 'plan/index_claim.cc', 'plan/nft_ruleset.cc',
  'plan/path_peers.cc', 'plan/path_probe.cc', 'bpf/shortcut_ends.cc', 'plan/traffic.cc', 'plan/echo_probe.cc',
  'plan/isolation.cc', 'plan/occupied_ports.cc', 'plan/relay_ports.cc',
  'plan/lost_containers.cc', 'plan/floating.cc', 'plan/floating_claim.cc', 'plan/reserved_addresses.cc',
  'plan/small_subnet.cc', 'plan/encryption_switch.cc', 'plan/mesh.cc', 'plan/mesh_paths.cc', 'plan/wireguard_peers.cc')

netlink_sources = files('netlink/default_route.cc', 'netlink/netlink_bytes.cc', 'netlink/netlink_socket.cc')

# For the kernel's own machine, whatever the host's is; headers are the same on all.
bpf_compiler = find_program('bpf-gcc', 'bpf-unknown-none-gcc', 'clang')
bpf_args = bpf_compiler.full_path().endswith('clang') ? ['-target', 'bpf'] : []
foreach place : [build_machine.cpu_family() + '-linux-gnu', 'arm-linux-gnueabihf', 'i386-linux-gnu', '.']
  bpf_args += ['-idirafter', '/usr/include' / place]
endforeach
shortcut_object = custom_target('shortcut_program', input: 'bpf/shortcut_program.c', output: 'shortcut_program.o',
  depend_files: 'bpf/shortcut_map.h',
  command: [bpf_compiler, bpf_args, '-O2', '-Wall', '-Wextra', '-Werror', '-c', '@INPUT@', '-o', '@OUTPUT@'])
shortcut_programs = custom_target('shortcut_programs', input: shortcut_object, output: 'shortcut_programs.h',
  command: [import('python').find_installation(), files('bpf/embed_programs.py'), '@INPUT@', '@OUTPUT@'])

overlay_nft_sources = files('nat/docker_rules.cc',  # first: its <net/if.h> must precede every kernel header of a unit
  'bpf/bpf.cc', 'bpf/bpf_hook.cc', 'netlink/bridge_settings.cc', 'nat/conntrack.cc', 'nat/docker_nftables.cc', 'nat/dropping_chains.cc',
  'nat/host_firewall.cc', 'nat/nft_batch.cc',
  'netlink/host_listeners.cc', 'nat/nft_binding.cc', 'nat/nft_guard.cc', 'nat/nft_isolation.cc', 'nat/nft_occupied.cc', 'nat/nft_relay.cc',
  'nat/nft_expressions.cc', 'nat/nft_frame.cc', 'nat/nft_ipv6_ports.cc', 'nat/nft_socket.cc', 'nat/nft_table.cc', 'bpf/shortcut.cc',
  'nat/traffic_driver.cc', 'nat/udp_handover.cc') + [shortcut_programs]

overlay_host_sources = files('vxlan/engine_networks.cc', 'vxlan/gratuitous_arp.cc', 'vxlan/kernel.cc', 'vxlan/kernel_entries.cc', 'vxlan/overlay_containers.cc',
  'vxlan/overlay_driver.cc', 'vxlan/path_driver.cc', 'vxlan/routing_tables.cc')

# Likewise: who is called what is pure; answering is not.
overlay_names_sources = files('dns/dns_explain.cc', 'dns/dns_feed.cc', 'dns/dns_message.cc', 'dns/dns_zone.cc')

overlay_dns_sources = files('dns/dns_cache.cc', 'dns/dns_forward.cc', 'dns/dns_responder.cc', 'dns/dns_server.cc')

# What meets the LAN, or the inside of a container, instead of an overlay network.
overlay_edge_sources = files('dns/dns_relay.cc', 'lan/floating_driver.cc', 'lan/lan_links.cc', 'lan/lan_networks.cc', 'proxy/ipv6_proxy.cc',
  'reset/container_namespaces.cc', 'reset/reset_driver.cc', 'reset/tcp_resetter.cc', 'reset/tcp_sockets.cc')

overlay_wireguard_sources = files('wireguard/mesh_device.cc', 'wireguard/mesh_driver.cc', 'wireguard/mesh_firewall.cc', 'wireguard/mesh_guard.cc',
  'wireguard/mesh_pinger.cc', 'wireguard/mesh_proof.cc', 'wireguard/mesh_sizes.cc', 'wireguard/wireguard_kernel.cc', 'wireguard/wireguard_socket.cc')
