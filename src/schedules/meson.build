schedules_lib = static_library('schedules',
  files('cron.cc', 'peer_clocks.cc', 'runs.cc', 'schedule.cc', 'service_schedule.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light)
schedules = declare_dependency(link_with: schedules_lib, include_directories: inc, dependencies: [base, state])
