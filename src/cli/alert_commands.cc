#include "cli/alert_commands.h"

#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "alerts/outcome.h"
#include "alerts/receiver.h"
#include "base/json_path.h"
#include "base/size_text.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr const char* kAlertsRoute = "/kith/v1/alerts";

int report_alerts_error(const Error& error) {
  print_err("kith: %s\n", unknown_route(error)
                              ? "the running agent is too old to send alerts; restart it"
                              : error.message.c_str());
  return 1;
}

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
  return alerts::address_in_file(std::move(text));
}

}  // namespace

int add_receiver(const AgentClient& agent, const ReceiverOptions& options) {
  if (const Status valid = alerts::check_receiver_name(options.name); !valid)
    return report_alerts_error(valid.error());
  const auto address = read_receiver_address(options.file);
  if (!address) return report_alerts_error(address.error());
  const Json setting = {{"format", options.heartbeat ? "heartbeat" : options.format},
                        {"address", *address},
                        {"delay", options.delay},
                        {"every", options.every}};
  const auto receiver = alerts::parse_receiver(options.name, dump(setting));
  if (!receiver) return report_alerts_error(receiver.error());
  const auto added = ask_receiver(agent, "PUT", options.name, options.no_test ? "?test=0" : "",
                                  to_setting(*receiver));
  if (!added) return report_alerts_error(added.error());
  print_out("Saved %s. %s\n", options.name.c_str(),
            options.no_test     ? "Check it with `kith alerts test`."
            : options.heartbeat ? "It has accepted the first heartbeat."
                                : "It has accepted a test message.");
  return 0;
}

int list_receivers(const AgentClient& agent, Format format) {
  const auto receivers = ask_list(agent, kAlertsRoute);
  if (!receivers) return report_alerts_error(receivers.error());
  if (format == Format::kJson) {
    print_out("%s\n", receivers->dump(2).c_str());
    return 0;
  }
  Table table({"NAME", "FORMAT", "SENDS", "WAITING", "LAST MESSAGE", "STATE"});
  for (const Json& one : *receivers) {
    const bool beats = one.contains("every_ms");
    const std::chrono::milliseconds span(one.value(beats ? "every_ms" : "delay_ms", int64_t{0}));
    const std::string error = alerts::with_answer(text(one, "error"), text(one, "answer"));
    table.add({text(one, "name"), text(one, "format"),
               (beats ? "every " : "after ") + span_text(span), text(one, "waiting"),
               text(one, "delivered"), text(one, "state") + (error.empty() ? "" : ": " + error)});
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
      status = report_alerts_error(removed.error());
  return status;
}

int test_receivers(const AgentClient& agent, std::vector<std::string> names,
                   const std::string& node) {
  if (names.empty()) {
    const auto receivers = ask_list(agent, kAlertsRoute);
    if (!receivers) return report_alerts_error(receivers.error());
    for (const Json& one : *receivers) names.push_back(text(one, "name"));
  }
  if (names.empty())
    return report_alerts_error(
        {ErrorCode::kNotFound, "there is no receiver. Add one with `kith alerts add`"});
  int status = 0;
  for (const std::string& name : names)
    if (const auto sent = ask_receiver(agent, "POST", name, "/test?node=" + percent_encode(node)))
      print_out("%s: delivered\n", name.c_str());
    else
      status = report_alerts_error(sent.error());
  return status;
}

}  // namespace kith
