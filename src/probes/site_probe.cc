#include "probes/site_probe.h"

#include <charconv>
#include <memory>
#include <system_error>
#include <thread>
#include <utility>

#include "io/command.h"
#include "projects/operations/drill.h"
#include "state/in_place.h"

namespace kith {
namespace {

constexpr Duration kSitePoll = std::chrono::milliseconds(10);

uint16_t ask_site(const Endpoint& proxy, const std::string& site) {
  if (!is_site_name(site)) return 0;
  const std::string address =
      proxy.host.find(':') == std::string::npos ? proxy.host : "[" + proxy.host + "]";
  const std::string url =
      (proxy.port == kHttps ? "https://" : "http://") + site + ":" + std::to_string(proxy.port);
  // The certificate is not checked, because nothing secret is sent.
  const auto end = run_command({"curl",
                                "-q",
                                "--silent",
                                "--insecure",
                                "--location",
                                "--max-redirs",
                                "5",
                                "--proto-redir",
                                "=http,https",
                                "--max-time",
                                "10",
                                "--noproxy",
                                "*",
                                "--connect-to",
                                "::" + address + ":",
                                "--user-agent",
                                "kith-drill",
                                "--output",
                                "/dev/null",
                                "--write-out",
                                "%{http_code}",
                                url});
  uint16_t status = 0;
  if (end) std::from_chars(end->output.data(), end->output.data() + end->output.size(), status);
  return status;
}

}  // namespace

SiteProbe::SiteProbe(Loop& loop, const Endpoint& proxy, const std::string& site,
                     std::function<void(uint16_t)> done)
    : done_(std::move(done)), poll_(loop, [this] { collect(); }) {
  const auto outcome = std::make_shared<std::promise<uint16_t>>();
  status_ = outcome->get_future();
  poll_.start_repeating(kSitePoll);
  try {
    std::thread([outcome, proxy, site] { outcome->set_value(ask_site(proxy, site)); }).detach();
  } catch (const std::system_error&) {
    outcome->set_value(0);
  }
}

void SiteProbe::collect() {
  if (status_.wait_for(Duration{}) != std::future_status::ready) return;
  poll_.stop();
  const auto done = std::move(done_);
  done(status_.get());
}

}  // namespace kith
