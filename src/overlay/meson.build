# What should be is pure and leans on no kernel; how to make it so talks to one.
overlay_plan_lib = static_library('overlay_plan',
  files('address_plan.cc', 'addresses.cc', 'forwarding.cc', 'host_records.cc', 'index_claim.cc', 'nft_ruleset.cc',
        'path_peers.cc', 'path_probe.cc', 'shortcut_ends.cc', 'traffic.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unity,
  cpp_pch: std_pch, dependencies: [base])
overlay_plan = declare_dependency(link_with: overlay_plan_lib, include_directories: inc,
  dependencies: [base, state])

netlink_lib = static_library('netlink', files('netlink_bytes.cc', 'netlink_socket.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small, dependencies: [base])
netlink = declare_dependency(link_with: netlink_lib, include_directories: inc, dependencies: [base])

# For the kernel's own machine, whatever the host's is; headers are the same on all.
bpf_compiler = find_program('bpf-gcc', 'bpf-unknown-none-gcc', 'clang')
bpf_args = bpf_compiler.full_path().endswith('clang') ? ['-target', 'bpf'] : []
foreach place : [host_machine.cpu_family() + '-linux-gnu', 'arm-linux-gnueabihf', 'i386-linux-gnu', '.']
  bpf_args += ['-idirafter', '/usr/include' / place]
endforeach
shortcut_object = custom_target('shortcut_program', input: 'shortcut_program.c', output: 'shortcut_program.o',
  depend_files: 'shortcut_map.h',
  command: [bpf_compiler, bpf_args, '-O2', '-Wall', '-Wextra', '-Werror', '-c', '@INPUT@', '-o', '@OUTPUT@'])
shortcut_programs = custom_target('shortcut_programs', input: shortcut_object, output: 'shortcut_programs.h',
  command: [import('python').find_installation(), files('embed_programs.py'), '@INPUT@', '@OUTPUT@'])

overlay_nft_lib = static_library('overlay_nft',
  files('bpf.cc', 'bpf_hook.cc', 'bridge_settings.cc', 'conntrack.cc', 'docker_nftables.cc', 'dropping_chains.cc',
        'host_firewall.cc', 'nft_batch.cc',
        'nft_expressions.cc', 'nft_frame.cc', 'nft_socket.cc', 'nft_table.cc', 'shortcut.cc',
        'traffic_driver.cc'), shortcut_programs,
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_pch: std_pch, dependencies: [base, io])
overlay_nft = declare_dependency(link_with: overlay_nft_lib, include_directories: inc,
  dependencies: [base, io, netlink, overlay_plan])

overlay_host_lib = static_library('overlay_host',
  files('engine_networks.cc', 'gratuitous_arp.cc', 'kernel.cc', 'kernel_entries.cc', 'overlay_containers.cc',
        'overlay_driver.cc', 'path_driver.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unoptimized,
  cpp_pch: json_pch, dependencies: [base, io, json])
overlay_host = declare_dependency(link_with: overlay_host_lib, include_directories: inc,
  dependencies: [base, io, netlink, state, overlay_plan])

# Likewise: who is called what is pure; answering is not.
overlay_names_lib = static_library('overlay_names',
  files('dns_explain.cc', 'dns_feed.cc', 'dns_message.cc', 'dns_zone.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small + unity,
  cpp_pch: std_pch, dependencies: [base])
overlay_names = declare_dependency(link_with: overlay_names_lib, include_directories: inc,
  dependencies: [base, state, overlay_plan])

overlay_dns_lib = static_library('overlay_dns',
  files('dns_cache.cc', 'dns_forward.cc', 'dns_responder.cc', 'dns_server.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: small,
  cpp_pch: std_pch, dependencies: [base, io])
overlay_dns = declare_dependency(link_with: overlay_dns_lib, include_directories: inc,
  dependencies: [overlay_names, base, io])
