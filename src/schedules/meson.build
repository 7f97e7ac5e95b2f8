schedules_sources = files('cron.cc', 'peer_clocks.cc', 'runs.cc', 'schedule.cc', 'service_schedule.cc')
