test('overlay', executable('test_overlay',
  files('address_plan_test.cc', 'engine_networks_test.cc', 'encryption_switch_test.cc', 'floating_test.cc', 'forwarding_test.cc',
        'index_claim_test.cc', 'lost_containers_test.cc', 'mesh_paths_test.cc', 'netlink_socket_test.cc', 'path_peers_test.cc', 'path_probe_test.cc', 'small_subnet_test.cc',
        'traffic_test.cc', 'unreadable_network_test.cc'),
  dependencies: [node, plans, overlay_drivers, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')

test('dns', executable('test_dns',
  files('dns_feed_test.cc', 'dns_forward_test.cc', 'dns_message_test.cc', 'dns_responder_test.cc',
        'dns_server_test.cc', 'dns_zone_test.cc'),
  dependencies: [overlay_dns, test_deps], link_args: exe_link_args, override_options: quick), suite: 'unit')

executable('dns_bench', 'dns_bench.cc', dependencies: overlay_dns, link_args: exe_link_args)
executable('path_bench', 'path_bench.cc', dependencies: threads, link_args: exe_link_args)
executable('tables_bench', 'tables_bench.cc', dependencies: [overlay_drivers, threads], link_args: exe_link_args)
test_overlay_nft = executable('test_overlay_nft',
  files('nft_kernel_test.cc', 'nft_test.cc', 'shortcut_ends_test.cc', 'shortcut_kernel_test.cc', 'small_net.cc',
        'traffic_driver_test.cc', 'udp_handover_test.cc', 'wireguard_kernel_test.cc'),
  dependencies: [overlay_drivers, threads, test_deps], link_args: exe_link_args, override_options: quick)
test('overlay_nft', test_overlay_nft, args: '--test-suite-exclude=kernel', suite: 'unit')
# Hosts and containers as network namespaces: what is left when the test ends, the kernel ends.
test('nft', find_program('unshare'),
  args: ['--mount', '--net', '--pid', '--fork', '--kill-child', '--mount-proc',
         'sh', '-c', 'mount -t tmpfs run /run && "$0" "$@"; exit $?',
         test_overlay_nft.full_path(), '--test-suite=kernel'],
  depends: test_overlay_nft, suite: 'docker', timeout: 120, is_parallel: false)
