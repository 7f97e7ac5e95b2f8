# Debian 12 has llhttp as C sources (node-llhttp), and Debian 13 as a library (libllhttp-dev).
llhttp_prefix = get_option('llhttp_prefix')
llhttp_sources = []
foreach name : ['llhttp.c', 'http.c', 'api.c']
  llhttp_sources += llhttp_prefix / 'llhttp' / name
endforeach
if import('fs').exists(llhttp_sources[0])
  llhttp_lib = static_library('llhttp', llhttp_sources,
    c_args: ['-I' + llhttp_prefix / 'include/llhttp', '-DLLHTTP_STRICT_MODE=1', '-w'],
    override_options: ['warning_level=0', 'werror=false', 'unity=off'], implicit_include_directories: false)
  llhttp = declare_dependency(link_with: llhttp_lib,
    compile_args: ['-isystem' + llhttp_prefix / 'include', '-DLLHTTP_STRICT_MODE=1'])
else
  llhttp = dependency('libllhttp', static: static, include_type: system,
    not_found_message: 'install libllhttp-dev or node-llhttp, or set -Dllhttp_prefix')
endif

io_sources = files('address.cc', 'command.cc', 'connect.cc', 'handover.cc', 'http.cc', 'http_client.cc', 'http_connection.cc',
  'http_parser.cc', 'http_proxy.cc', 'http_server.cc', 'kept_socket.cc', 'listener.cc', 'loop.cc',
  'readable.cc', 'resolver.cc', 'stream.cc', 'stream_pipe.cc', 'timer.cc', 'udp.cc', 'worker.cc', 'keeper_link.cc',
  'parcel.cc',
  'time_zones.cc', 'disk_probe.cc', 'log_frames.cc', 'leader_bypass.cc', 'network_store.cc')
