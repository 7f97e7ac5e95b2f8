alert_delivery_sources = files('alert_delivery.cc', 'alert_driver.cc', 'alert_facts.cc', 'alert_state.cc', 'curl_runner.cc', 'sync_alert.cc', 'writer_watch.cc')
