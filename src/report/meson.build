report_sources = files('answers.cc')
