cli_lib = static_library('cli',
  files('backup_commands.cc', 'client.cc', 'command_help.cc', 'commands.cc', 'doctor.cc', 'image_commands.cc', 'image_platforms.cc', 'key_commands.cc', 'main.cc',
        'move_commands.cc', 'move_progress.cc', 'registry_login.cc', 'spec_diff.cc', 'stack_build.cc', 'stack_adopt.cc', 'stack_commands.cc', 'stack_placement.cc', 'stack_data.cc', 'stack_input.cc',
        'stack_images.cc', 'stack_plan.cc', 'stack_undo.cc', 'stack_wait.cc', 'table.cc', 'task_commands.cc',
        'adopted_volumes.cc', 'conflict_commands.cc', 'explain_command.cc', 'report.cc', 'status_command.cc',
        'socket_hint.cc', 'terminal.cc', 'ui_commands.cc', 'volume_commands.cc'),
  include_directories: inc, implicit_include_directories: false, override_options: light + unoptimized,
  dependencies: [base, io, api, compose, json, cli11])
cli = declare_dependency(link_with: cli_lib, include_directories: inc, dependencies: [base, io, api, compose, volumes])
