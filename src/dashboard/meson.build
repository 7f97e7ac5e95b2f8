# The web client is bundled on the build machine, and is the same for every processor.
dashboard_assets = custom_target('dashboard_assets', output: 'dashboard_assets.cc', depfile: 'dashboard_assets.d',
  command: [find_program('bundle.py', native: true), '--esbuild', find_program('esbuild', native: true),
            '--preact=' + get_option('preact'), '--work', '@PRIVATE_DIR@', '--output', '@OUTPUT@', '--depfile', '@DEPFILE@'],
  depend_files: 'bundle.py')

dashboard_sources = files('actions.cc', 'agent_calls.cc', 'dashboard.cc', 'log_relay.cc', 'login_api.cc', 'logins.cc', 'page_json.cc',
  'shared_answers.cc', 'host_move.cc', 'host_survey.cc', 'kept_list.cc') + [dashboard_assets]
