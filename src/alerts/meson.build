alerts_sources = files('receiver.cc', 'ledger.cc', 'message.cc', 'mute.cc', 'request.cc', 'outcome.cc', 'tester.cc', 'tracker.cc', 'alerter.cc')
