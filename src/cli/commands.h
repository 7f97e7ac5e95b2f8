#pragma once

#include <string>
#include <vector>

#include "cli/client.h"

namespace kith {

struct StackChoice;

/// kFullTable: `--no-trunc`.
enum class Format { kTable, kFullTable, kJson };

// Each prints to stdout and returns the exit status: 0, or 1 with one line on stderr.

int show_status(const AgentClient& agent, bool verbose, Format format);
/// 1 if anything is at fault. `verbose`: every check has a line.
int show_checks(const AgentClient& agent, bool verbose, Format format);
int list_nodes(const AgentClient& agent, Format format);
/// `force`: bans them.
int remove_nodes(const AgentClient& agent, const std::vector<std::string>& names, bool force);
int list_services(const AgentClient& agent, Format format);
int list_service_tasks(const AgentClient& agent, const std::vector<std::string>& services,
                       Format format);
/// `all`: those that have ended too. Only a name in `stack` selects a project.
int list_containers(const AgentClient& agent, const StackChoice& stack, bool all, Format format);
/// `name`: a service or a slot.
int show_explanation(const AgentClient& agent, const std::string& name, Format format);
/// `network`: only there; empty: on all of them.
int show_name(const AgentClient& agent, const std::string& name, const std::string& network,
              Format format);
/// `name`: a project, a service or a host. Both may be empty.
int show_history(const AgentClient& agent, const std::string& name, const std::string& since,
                 Format format);
/// `name`: a project or a service; empty: all.
int show_stats(const AgentClient& agent, const std::string& name, Format format);
int show_events(const AgentClient& agent, bool follow, const std::string& since, Format format);
/// How much of a log.
struct LogChoice {
  bool follow = false;
  bool timestamps = false;
  std::string since;
  std::string tail;
  std::string until = {};
  bool no_prefix = false;
  uint32_t index = 0;  ///< of the one replica to show; 0: all
};
/// Each name is a service, a slot (`web.2`), a task's ID, or a service of the project. None: all of
/// the project's.
int show_logs(const AgentClient& agent, const StackChoice& stack,
              const std::vector<std::string>& names, const LogChoice& choice);
/// As `docker exec` has them.
struct ExecChoice {
  bool interactive = false;
  bool terminal = false;
  bool detach = false;
  std::string user;
  std::string directory;
  std::vector<std::string> environment;
  bool no_terminal = false;
  bool no_input = false;
  uint32_t index = 0;  ///< which replica of a service; 0: the first that runs
};
/// Compose attaches standard input unasked, and a TTY if it has one itself.
[[nodiscard]] ExecChoice with_compose_defaults(ExecChoice choice);
/// Runs the stock client on the agent's socket in place of this process. Returns only if it cannot.
int become_docker(const AgentClient& agent, std::vector<std::string> words);
/// Becomes the stock client, in the container of a slot, task or service on whatever host. Returns
/// only if it cannot.
int exec_in(const AgentClient& agent, const StackChoice& stack, const std::string& slot,
            const std::vector<std::string>& command, ExecChoice choice);
/// The same for `docker cp`; one of the two is `SLOT:PATH`.
int copy_files(const AgentClient& agent, const StackChoice& stack, const std::string& from,
               const std::string& to, uint32_t index);
/// Sends an image of this host's engine to the named nodes, or to all that are here.
int push_image(const AgentClient& agent, const std::string& image,
               const std::vector<std::string>& names);
/// Waits until the slot runs there alone.
int move_slot(const AgentClient& agent, const std::string& slot, const std::string& node,
              bool no_copy, const std::vector<std::string>& binds, bool yes);
/// One move after the other until all is even; `dry_run`: only says what it would do.
int rebalance_all(const AgentClient& agent, bool dry_run, Format format);
int list_conflicts(const AgentClient& agent, Format format);
/// Applies the overwritten change again, and dismisses its conflict.
int restore_overwritten(const AgentClient& agent, const std::string& id);
/// On every reachable node.
int dismiss_overwritten(const AgentClient& agent, std::vector<std::string> ids, bool all);
int list_keys(const AgentClient& agent, Format format);
/// `file`: holds 32 bytes in base64; empty: a fresh key.
int add_key(const AgentClient& agent, const std::string& file);
int use_key(const AgentClient& agent, const std::string& id, bool force);
int remove_keys(const AgentClient& agent, const std::vector<std::string>& ids, bool force);
/// Waits until the new key is the primary, and says what the old ones stay for.
int rotate_keys(const AgentClient& agent);
/// Every document, sealed with the cluster's key; `-` is stdout.
int backup_to(const AgentClient& agent, const std::string& file);
struct RestoreOptions {
  std::string key_file;  ///< of the cluster it was made in, if that is not this one
  bool dry_run = false;
  bool force = false;
  bool skip_unreadable = false;
};
/// All of it, or nothing and a line for each document that was edited since.
int restore_from(const AgentClient& agent, const std::string& file, const RestoreOptions& options);
struct LeaveOptions {
  bool keep_running = false;
  bool clean = false;
  bool force = false;
};
int leave_cluster(const AgentClient& agent, const LeaveOptions& options);

}  // namespace kith
