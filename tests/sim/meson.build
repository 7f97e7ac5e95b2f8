# Whole Nodes in virtual time: tests/sim/README.md.
sim_lib = static_library('sim',
  files('adversary.cc', 'copied_hosts.cc', 'check_addresses.cc', 'check_documents.cc', 'check_growth.cc', 'check_jobs.cc', 'check_leases.cc', 'check_limits.cc', 'check_lineage.cc', 'check_membership.cc',
        'check_moves.cc', 'check_placement.cc', 'check_priorities.cc', 'check_rollouts.cc', 'check_slots.cc', 'check_starts.cc', 'check_stops.cc', 'check_storage.cc', 'check_takeovers.cc', 'checker.cc', 'defects.cc', 'effects_digest.cc', 'event_queue.cc',
        'fake_copiers.cc', 'fake_disk.cc', 'fake_engine.cc', 'fake_storage.cc', 'faults.cc', 'history.cc', 'made_signatures.cc', 'check_objects.cc', 'past.cc', 'network.cc', 'people.cc', 'people_copies.cc',
        'rollout_bound.cc', 'scale.cc', 'sim_host.cc', 'world.cc', 'world_look.cc', 'check_forecast.cc', 'check_schedules.cc', 'fake_execs.cc', 'check_succession.cc',
        'fake_output.cc', 'check_commits.cc'),
  dependencies: [node, sodium, unfuzzed])
# A host that is protected in place, and the runs that can have one.
sim_unit = static_library('sim_unit',
  files('chaos.cc', 'check_choices.cc', 'check_history.cc', 'check_unit.cc', 'fake_calls.cc', 'fake_docker.cc', 'fake_restores.cc', 'fake_unit.cc', 'keeper_driver.cc',
        'life.cc', 'owner_operations.cc', 'unit_host.cc', 'wishes.cc', 'commit_scene.cc'),
  dependencies: [node, unfuzzed], override_options: get_option('defects') ? [] : computing)
sim = declare_dependency(link_with: [sim_unit, sim_lib], dependencies: [node])

# A protected project and its operations.
sim_projects = static_library('sim_projects',
  files('check_operations.cc', 'project_scene.cc', 'project_stories.cc'),
  dependencies: [sim, unfuzzed], override_options: computing)

# ./run sim
wrapped = []  # by fake_crypto.cc
foreach name : ['sign_detached', 'sign_verify_detached', 'scalarmult', 'scalarmult_base', 'aead_xchacha20poly1305_ietf_encrypt',
                'aead_xchacha20poly1305_ietf_decrypt', 'aead_xchacha20poly1305_ietf_decrypt_detached',
                'secretstream_xchacha20poly1305_push', 'secretstream_xchacha20poly1305_pull']
  wrapped += '-Wl,--wrap=crypto_' + name
endforeach
allocator = []
if get_option('defects') and not sanitized  # the build for speed
  allocator = declare_dependency(compile_args: '-DKITH_TCMALLOC',
    dependencies: dependency('libtcmalloc_minimal', static: static, include_type: system))
endif
sim_program = executable('sim_run', files('fake_crypto.cc', 'huge_pages.cc', 'runs.cc', 'shrink.cc', 'sim_main.cc'),
  link_with: sim_projects, dependencies: [sim, sodium, allocator], link_args: exe_link_args + wrapped)

test_sim = executable('test_sim',
  files('adversary_absent_test.cc', 'adversary_bomb_test.cc', 'adversary_member_test.cc', 'adversary_newer_test.cc',
        'adversary_stranger_test.cc', 'chaos_test.cc', 'clock_test.cc', 'copies_test.cc', 'discovery_test.cc', 'takeover_test.cc', 'digest_test.cc', 'disk_test.cc', 'fault_test.cc', 'forecast_test.cc', 'generic_test.cc', 'job_test.cc', 'join_test.cc',
        'keys_test.cc', 'lifecycle_test.cc', 'manual_test.cc', 'majority_test.cc', 'overlay_test.cc', 'partition_test.cc', 'pinned_test.cc', 'rollout_edits_test.cc', 'rollout_test.cc',
        'scale_test.cc', 'scenario_test.cc', 'service_test.cc', 'shared_writer_test.cc', 'swarm_test.cc', 'start_test.cc', 'storage_test.cc', 'tunnel_test.cc', 'versions_test.cc', 'anonymous_test.cc', 'policy_change_test.cc', 'freeze_test.cc', 'schedule_test.cc', 'alone_test.cc',
        'moves_test.cc', 'priority_test.cc', 'removal_test.cc', 'return_test.cc', 'identity_test.cc'),
  dependencies: [sim, io, test_deps], link_args: exe_link_args, override_options: computing)
# The longest of all: in two parts, and begun first, so that no core waits for it.
test('sim', test_sim, args: '--source-file-exclude=*/chaos_test.cc', suite: 'sim', timeout: 600, priority: 1)
test('sim_chaos', test_sim, args: '--source-file=*/chaos_test.cc', suite: 'sim', timeout: 600, priority: 1)

test('sim_handover', executable('test_handover', files('fake_crypto.cc', 'handover_test.cc'),
  dependencies: [sim, sodium, test_deps], link_args: exe_link_args + wrapped, override_options: computing),
  suite: 'sim', timeout: 600)

test('sim_operations', executable('test_operations', files('fake_crypto.cc', 'operations_test.cc'), link_with: sim_projects,
  dependencies: [sim, sodium, test_deps], link_args: exe_link_args + wrapped, override_options: computing),
  suite: 'sim', timeout: 600, priority: 1)

test('sim_fates', executable('test_fates', files('fake_crypto.cc', 'fates_test.cc', 'history_test.cc', 'commits_test.cc',
  'lying_witness.cc', 'witness_test.cc'),
  dependencies: [sim, sodium, test_deps], link_args: exe_link_args + wrapped, override_options: computing),
  suite: 'sim', timeout: 600, priority: 1)
