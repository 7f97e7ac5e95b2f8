# The web client is bundled on the build machine, and is the same for every processor.
dashboard_assets = custom_target('dashboard_assets', output: 'dashboard_assets.cc', depfile: 'dashboard_assets.d',
  command: [find_program('bundle.py', native: true), '--esbuild', find_program('esbuild', native: true),
            '--preact=' + get_option('preact'), '--work', '@PRIVATE_DIR@', '--output', '@OUTPUT@', '--depfile', '@DEPFILE@'],
  depend_files: 'bundle.py')

dashboard_lib = static_library('dashboard',
  files('actions.cc', 'agent_calls.cc', 'dashboard.cc', 'log_relay.cc', 'login_api.cc', 'logins.cc', 'page_json.cc',
        'shared_answers.cc', 'usage_meter.cc', 'host_survey.cc'), dashboard_assets,
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [api, gossip, json, sodium])
dashboard = declare_dependency(link_with: dashboard_lib, include_directories: inc, dependencies: [api, gossip, sodium])
