alerts_lib = static_library('alerts',
  files('receiver.cc', 'ledger.cc', 'message.cc', 'request.cc', 'outcome.cc', 'tester.cc', 'tracker.cc', 'alerter.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized, dependencies: [json])
alerts = declare_dependency(link_with: alerts_lib, include_directories: inc, dependencies: [base, state])
