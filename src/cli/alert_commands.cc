#include "cli/alert_commands.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <thread>

#include "alerts/outcome.h"
#include "alerts/receiver.h"
#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/time_text.h"
#include "cli/report.h"
#include "cli/snapshots/restore_time.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"
#include "io/loop.h"

namespace kith {
namespace {

constexpr const char* kAlertsRoute = "/kith/v1/alerts";

Result<std::string> ask_receiver(const AgentClient& agent, const char* method,
                                 const std::string& name, const std::string& rest = {},
                                 std::string body = {}) {
  if (const Status valid = alerts::check_receiver_name(name); !valid) return fail(valid.error());
  return agent.ask(method, kAlertsRoute + ("/" + name) + rest, std::move(body));
}

/// Reads one byte more than is allowed, so that the agent refuses a longer input.
Result<std::string> read_receiver_address(const std::string& path) {
  if (path.find("://") != path.npos)
    return fail(
        "give the URL on standard input or in a file, because other users can read a command's "
        "arguments");
  std::FILE* file = path == "-" ? stdin : std::fopen(path.c_str(), "rb");
  if (file == nullptr) return fail(path + ": " + std::strerror(errno));
  if (isatty(fileno(file)) != 0)
    print("Enter the URL, then any headers, one per line. End with Ctrl-D.\n", stderr);
  std::string text(alerts::kMaxAddressBytes + 1, '\0');
  text.resize(std::fread(text.data(), 1, text.size(), file));
  const int error = std::ferror(file) != 0 ? errno : 0;
  if (file != stdin) std::fclose(file);
  if (error != 0) return fail(path + ": " + std::strerror(error));
  return alerts::address_in_file(text);
}

/// The names of a receiver's hosts that are in this state.
std::vector<std::string> hosts_in_state(const Json& receiver, const char* state) {
  std::vector<std::string> out;
  for (const Json& host : field(receiver, {"hosts"}))
    if (text(host, "state") == state) out.push_back(text(host, "name"));
  return out;
}

std::string failure_of(const Json& one) {
  return alerts::with_answer(text(one, "error"), text(one, "answer"));
}

/// The receiver once every reachable host has tested it. An older agent never does.
Result<Json> await_host_tests(const AgentClient& agent, const std::string& name) {
  constexpr Duration kHostsTest = std::chrono::seconds(45);
  const Instant deadline = read_now().mono + kHostsTest;
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(250))) {
    const auto receivers = ask_list(agent, kAlertsRoute);
    if (!receivers) return receivers;
    const auto found = std::find_if(receivers->begin(), receivers->end(),
                                    [&](const Json& one) { return text(one, "name") == name; });
    if (found == receivers->end()) return fail(name + " was removed meanwhile");
    if (hosts_in_state(*found, "untested").empty() || read_now().mono >= deadline) return *found;
  }
}

int report_host_tests(const AgentClient& agent, const std::string& name) {
  const auto receiver = await_host_tests(agent, name);
  if (!receiver) return fail_with(receiver.error());
  if (field(*receiver, {"hosts"}).size() < 2) return 0;
  for (const auto& [state, label] : {std::pair{"delivered", "Delivered from"},
                                     {"connected", "Only the connection was tested from"},
                                     {"down", "Down, and tested on its return:"},
                                     {"untested", "No result yet, or an older kith:"}})
    if (const auto names = hosts_in_state(*receiver, state); !names.empty())
      print_out("%s %s\n", label, listed(names).c_str());
  const auto failing = hosts_in_state(*receiver, "failing");
  if (failing.empty() && hosts_in_state(*receiver, "untested").empty()) return 0;
  (void)std::fflush(stdout);
  for (const Json& host : field(*receiver, {"hosts"}))
    if (text(host, "state") == "failing")
      print_err("kith: %s cannot deliver to %s: %s\n", text(host, "name").c_str(), name.c_str(),
                failure_of(host).c_str());
  print_err(
      "kith: a host's failure is sent only if another host can deliver. %s `kith alerts test %s`\n",
      failing.empty() ? "Check that with" : "Fix this, then run", name.c_str());
  return failing.empty() ? 0 : 1;
}

std::string receiver_state_text(const Json& receiver) {
  std::string out = text(receiver, "state");
  if (!text(receiver, "error").empty()) return out + ": " + failure_of(receiver);
  const auto failing = hosts_in_state(receiver, "failing");
  for (const Json& host : field(receiver, {"hosts"}))
    if (!failing.empty() && text(host, "name") == failing.front())
      out += "; " + listed(failing) + " cannot deliver: " + failure_of(host);
  if (const auto connected = hosts_in_state(receiver, "connected"); !connected.empty())
    out += "; only the connection was tested from " + listed(connected);
  const auto untested = hosts_in_state(receiver, "untested");
  return untested.empty() ? out : out + "; not tested from " + listed(untested);
}

/// An empty `node` is this host. Prints a failure.
bool send_test_from(const AgentClient& agent, const std::string& name, const std::string& node) {
  const auto sent = ask_receiver(agent, "POST", name, "/test?node=" + percent_encode(node));
  if (!sent) fail_with(sent.error());
  return sent.has_value();
}

bool test_from_all_hosts(const AgentClient& agent, const Json& receiver) {
  const std::string name = text(receiver, "name");
  std::vector<std::string> delivered;
  bool good = true;
  for (const Json& host : field(receiver, {"hosts"})) {
    const std::string node = text(host, "name");
    if (text(host, "state") == "down")
      print_err("kith: %s is down, and was not tested\n", node.c_str());
    else if (send_test_from(agent, name, node))
      delivered.push_back(node);
    else
      good = false;
  }
  if (!delivered.empty())
    print_out("%s: delivered %sfrom %s\n", name.c_str(), good ? "" : "only ",
              listed(delivered).c_str());
  return good;
}

Result<Json> ask_mutes(const AgentClient& agent, const char* method, const MuteOptions& options) {
  const std::string name = options.name + options.host + options.project;
  if (name.empty() || name.find('/') != std::string::npos)
    return fail("name a host or a project, as `kith status` lists them");
  const char* kind = !options.host.empty() ? "host" : !options.project.empty() ? "project" : "";
  const auto answer = agent.ask(method, "/kith/v1/mutes/" + percent_encode(name) + "?kind=" + kind +
                                            "&for=" + percent_encode(options.length));
  if (!answer) return fail(answer.error());
  return parse_json(*answer);
}

}  // namespace

int add_receiver(const AgentClient& agent, const ReceiverOptions& options) {
  if (const Status valid = alerts::check_receiver_name(options.name); !valid)
    return fail_with(valid.error());
  const auto address = read_receiver_address(options.file);
  if (!address) return fail_with(address.error());
  const Json setting = {{"format", options.heartbeat ? "heartbeat" : options.format},
                        {"address", *address},
                        {"delay", options.delay},
                        {"every", options.every}};
  const auto receiver = alerts::parse_receiver(options.name, dump(setting));
  if (!receiver) return fail_with(receiver.error());
  const auto added = ask_receiver(agent, "PUT", options.name, options.no_test ? "?test=0" : "",
                                  to_setting(*receiver));
  if (!added) return fail_with(added.error());
  print_out("Saved %s. %s\n", options.name.c_str(),
            options.no_test     ? "Check it with `kith alerts test`."
            : options.heartbeat ? "It has accepted the first heartbeat."
                                : "It has accepted a test message.");
  (void)std::fflush(stdout);
  return options.no_test ? 0 : report_host_tests(agent, options.name);
}

int list_receivers(const AgentClient& agent, Format format) {
  const auto receivers = ask_list(agent, kAlertsRoute);
  if (!receivers) return fail_with(receivers.error());
  if (format == Format::kJson) {
    print_out("%s\n", receivers->dump(2).c_str());
    return 0;
  }
  Table table({"NAME", "FORMAT", "SENDS", "WAITING", "LAST MESSAGE", "STATE"});
  for (const Json& one : *receivers) {
    const bool beats = one.contains("every_ms");
    const std::chrono::milliseconds span(one.value(beats ? "every_ms" : "delay_ms", int64_t{0}));
    table.add({text(one, "name"), text(one, "format"),
               (beats ? "every " : "after ") + span_text(span), text(one, "waiting"),
               text(one, "delivered"), receiver_state_text(one)});
  }
  print(table.text());
  return 0;
}

int remove_receivers(const AgentClient& agent, const std::vector<std::string>& names) {
  int status = 0;
  for (const std::string& name : names)
    if (const auto removed = ask_receiver(agent, "DELETE", name))
      print_out("%s\n", name.c_str());
    else
      status = fail_with(removed.error());
  return status;
}

int test_receivers(const AgentClient& agent, std::vector<std::string> names,
                   const std::string& node) {
  const auto receivers = ask_list(agent, kAlertsRoute);
  if (!receivers) return fail_with(receivers.error());
  if (names.empty())
    for (const Json& one : *receivers) names.push_back(text(one, "name"));
  if (names.empty())
    return fail_with(
        {ErrorCode::kNotFound, "there is no receiver. To add one, see `kith alerts add --help`"});
  int status = 0;
  for (const std::string& name : names) {
    // An agent before 0.4.0 lists no hosts.
    const auto found = std::find_if(receivers->begin(), receivers->end(), [&](const Json& one) {
      return text(one, "name") == name && field(one, {"hosts"}).size() > 1;
    });
    if (node.empty() && found != receivers->end())
      status = test_from_all_hosts(agent, *found) ? status : 1;
    else if (send_test_from(agent, name, node))
      print_out("%s: delivered\n", name.c_str());
    else
      status = 1;
  }
  return status;
}

int mute_alerts(const AgentClient& agent, const MuteOptions& options) {
  if (options.length.empty()) return fail_with("a mute needs an end. Add a time, as in --for 2h");
  const auto mute = ask_mutes(agent, "PUT", options);
  if (!mute) return fail_with(mute.error());
  print_out("Muted %s. A fault that outlasts this is sent then.\n", mute_text(*mute).c_str());
  return 0;
}

int unmute_alerts(const AgentClient& agent, const MuteOptions& options) {
  const auto mute = ask_mutes(agent, "DELETE", options);
  if (!mute) return fail_with(mute.error());
  print_out("Unmuted %s %s.\n", text(*mute, "kind").c_str(), text(*mute, "name").c_str());
  return 0;
}

std::string mute_text(const Json& mute) {
  return text(mute, "kind") + " " + text(mute, "name") + " until " +
         local_time_text(parse_time(text(mute, "until"), {}).value_or(WallTime{})) + " (" +
         from_now(field(mute, {"until"})) + ")";
}

}  // namespace kith
