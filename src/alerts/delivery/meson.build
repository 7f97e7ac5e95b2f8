alert_delivery_lib = static_library('alert_delivery',
  files('alert_delivery.cc', 'alert_driver.cc', 'alert_facts.cc', 'alert_state.cc', 'curl_runner.cc', 'writer_watch.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized, dependencies: [cluster])
alert_delivery = declare_dependency(link_with: alert_delivery_lib, include_directories: inc, dependencies: [cluster, alerts])
