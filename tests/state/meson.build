test('state', executable('test_state',
  files('backup_test.cc', 'cluster_socket_test.cc', 'data_doc_test.cc', 'divergence_test.cc', 'doc_store_test.cc', 'features_test.cc', 'generic_resources_test.cc',
        'image_pin_test.cc', 'job_test.cc', 'limits_test.cc', 'observed_store_test.cc', 'persist_test.cc', 'records_test.cc',
        'rollout_doc_test.cc', 'run_options_test.cc',
        'spec_test.cc', 'sync_test.cc',
        'action_record_test.cc', 'removal_test.cc'),
  dependencies: [state, base, msgpack, test_deps], link_args: exe_link_args, override_options: computing), suite: 'unit')

# ./run bench removals
executable('removals_bench', 'removals_bench.cc', dependencies: state, link_args: exe_link_args)
