# `./run kernels` runs its suite `kernel` on other kernels and file systems.
test_copier = executable('test_copier', files('changes_test.cc', 'copier_test.cc', 'copiers.cc', 'capture_property_test.cc',
                                                'journal_test.cc', 'ordering_test.cc', 'tar_end_test.cc',
                                                'file_list_test.cc', 'tree_test.cc', 'trees.cc', 'reading_test.cc',
        'project_files_test.cc', 'data_jobs_test.cc', 'reuse_test.cc', 'standby_place_test.cc', 'content_test.cc',
        'backlog_meter_test.cc', 'checkpoint_tally_test.cc', 'zfs_test.cc', 'ranges_test.cc', 'round_log_test.cc', 'transfers_test.cc',
        'checkpoint_view_test.cc', 'read_only_test.cc', 'own_folders_test.cc', 'mounts_test.cc', 'unit_parts_test.cc',
        'parent_rest_test.cc', 'privacy_test.cc', 'output_test.cc', 'points_test.cc'),
  dependencies: [copier, threads, test_deps], link_args: exe_link_args + ['-Wl,--wrap=rename', '-Wl,--wrap=renameat2'], override_options: quick)
# They mostly wait, so five runs share them. The last has every file that the others lack.
named = []
foreach name, sources : {'copier': '*/copier_test.cc,*/reading_test.cc', 'transfers': '*/transfers_test.cc,*/unit_parts_test.cc',
                         'points': '*/points_test.cc',
                         'mounts': '*/read_only_test.cc,*/data_jobs_test.cc,*/mounts_test.cc,*/journal_test.cc'}
  test('copier_' + name, test_copier, args: '--source-file=' + sources, suite: ['unit', 'waiting'], timeout: 450)
  named += sources
endforeach
test('copier', test_copier, args: '--source-file-exclude=' + ','.join(named), suite: ['unit', 'waiting'], timeout: 450)
