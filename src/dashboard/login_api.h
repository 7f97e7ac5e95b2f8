#pragma once

#include <functional>
#include <optional>
#include <string>

#include "dashboard/logins.h"
#include "io/http_server.h"
#include "io/worker.h"

namespace kith {

/// Carries a login's token, or a link's. It is no cookie, because browsers send a host's cookies to
/// all its ports, where containers publish. It is not Authorization, which reverse proxies use.
constexpr std::string_view kLoginHeader = "X-Kith-Login";

/// The routes that make, list and revoke logins. A change is answered once it is on disk.
class LoginApi {
 public:
  static constexpr std::chrono::seconds kDefaultLife = std::chrono::hours(7 * 24);
  static constexpr std::chrono::seconds kMaxLife = std::chrono::hours(365 * 24);

  /// `save` may block: it runs on another thread.
  using Save = std::function<Status(const std::string&)>;
  LoginApi(Loop& loop, const std::string& saved, Save save)
      : loop_(loop), logins_(saved), save_(std::move(save)) {}

  [[nodiscard]] bool logged_in(const HttpRequestHead& request) const;

  // For browsers.
  void log_in(const ExchangePtr& exchange);
  void log_out(const ExchangePtr& exchange);

  // For `kith ui`. `listener`: where a browser finds this agent.
  void make_link(const ExchangePtr& exchange, const Endpoint& listener);
  void list(const ExchangePtr& exchange) const;
  void revoke(const ExchangePtr& exchange, const std::string& id);
  void revoke_all(const ExchangePtr& exchange);

 private:
  void save(std::function<void(const Status&)> then);
  void finish_revoking(const ExchangePtr& exchange, size_t count);

  Loop& loop_;
  Logins logins_;
  Save save_;
  std::optional<Worker> disk_;  ///< started by the first change
};

}  // namespace kith
