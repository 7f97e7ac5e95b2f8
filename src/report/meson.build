report_sources = files('answers.cc', 'event_summary.cc', 'sync_answer.cc')
