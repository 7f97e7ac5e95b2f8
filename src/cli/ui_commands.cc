#include "cli/ui_commands.h"

#include "base/json.h"
#include "base/time_text.h"
#include "cli/private_output.h"
#include "cli/report.h"
#include "cli/seconds_text.h"
#include "cli/table.h"
#include "cli/terminal.h"
#include "io/http.h"

namespace kith {
namespace {

Result<uint64_t> login_seconds(const std::string& text) {
  const uint64_t seconds = seconds_in(text);
  if (seconds > 0 && seconds <= 365 * kSecondsADay) return seconds;
  return fail("--expires: '" + text + "' is not a time from 1s to 365d, such as 30m, 12h or 90d");
}

}  // namespace

int print_login_link(const AgentClient& agent, const UiOptions& options) {
  std::string url = options.url;
  if (!url.empty() && ((!url.starts_with("http://") && !url.starts_with("https://")) ||
                       url.find_first_of("#? ") != url.npos))
    return fail_with({ErrorCode::kInvalid,
                      "--url: '" + url + "' is not an address like https://kith.example.org"});
  std::string target = "/kith/v1/ui/links";
  if (!options.expires.empty()) {
    const auto seconds = login_seconds(options.expires);
    if (!seconds) return fail_with(seconds.error());
    target += "?seconds=" + std::to_string(*seconds);
  }
  if (const Status hidden = make_output_private(); !hidden) return fail_with(hidden.error());
  const auto answer = agent.ask("POST", target);
  if (!answer) return fail_with(answer.error());
  const auto link = parse_json(*answer);
  if (!link) return fail_with(link.error());

  const std::string address = text_of(member(*link, "address"));
  if (url.empty()) url = "http://" + address;
  if (!url.ends_with('/')) url += '/';
  // Browsers do not send the fragment, so no proxy logs the token and no link preview uses it up.
  print_out("%s#login=%s\n", url.c_str(), text_of(member(*link, "token")).c_str());
  std::fflush(stdout);
  print_err("The link works once, within %s. The login lasts %s.\n",
            human_duration(link->value("link_seconds", int64_t{0})).c_str(),
            options.expires.empty()
                ? human_duration(link->value("login_seconds", int64_t{0})).c_str()
                : options.expires.c_str());
  if (options.url.empty() && (address.starts_with("127.") || address.starts_with("[::1]")))
    print_err("To open it on another computer, first run there: ssh -N -L %s:%s THIS_HOST\n",
              address.c_str(), address.c_str());
  return 0;
}

int list_logins(const AgentClient& agent, Format format) {
  const auto logins = ask_list(agent, "/kith/v1/ui/logins");
  if (!logins) return fail_with(logins.error());
  if (format == Format::kJson) {
    print_out("%s\n", logins->dump(2).c_str());
    return 0;
  }
  Table table({"ID", "CREATED", "EXPIRES", "BROWSER"});
  for (const Json& login : *logins) {
    const auto text = [&](std::string_view key) { return text_of(member(login, key)); };
    table.add({text("id"), text("created"), text("expires"), text("browser")});
  }
  print_out("%s", table.text().c_str());
  return 0;
}

int revoke_logins(const AgentClient& agent, const std::vector<std::string>& ids, bool all) {
  if (all) {
    const auto answer = agent.ask("DELETE", "/kith/v1/ui/logins");
    if (!answer) return fail_with(answer.error());
    print_out("%s\n", "Revoked all logins and links of this host. Other hosts keep their own.");
    return 0;
  }
  if (ids.empty()) return fail_with("name a login from `kith ui ls`, or add --all");
  int status = 0;
  for (const std::string& id : ids) {
    const auto answer = agent.ask("DELETE", "/kith/v1/ui/logins/" + percent_encode(id));
    if (answer)
      print_out("%s\n", id.c_str());
    else
      status = fail_with(answer.error());
  }
  return status;
}

}  // namespace kith
