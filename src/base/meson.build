base_sources = files('bytes.cc', 'defects.cc', 'escape.cc', 'hash.cc', 'hlc.cc', 'ids.cc', 'ipv4.cc', 'odd_blanks.cc', 'pool.cc',
  'rng.cc', 'size_text.cc', 'suggest.cc', 'path_pattern.cc', 'tar_end.cc', 'template_format.cc', 'template_syntax.cc', 'text_template.cc',
  'text.cc', 'json.cc')

base_json_sources = files('time_text.cc')
