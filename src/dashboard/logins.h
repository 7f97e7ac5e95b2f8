#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "base/instant.h"
#include "base/result.h"

namespace kith {

/// One browser that has opened a link of `kith ui`.
struct Login {
  std::string digest;  ///< of its token, which only the browser keeps
  WallTime created;
  WallTime expires;
  std::string browser;  ///< its User-Agent

  [[nodiscard]] std::string id() const { return digest.substr(0, 12); }
};

/// The one-time links and the logins of one agent. The caller supplies the time and the tokens.
class Logins {
 public:
  static constexpr Duration kLinkLife = std::chrono::minutes(10);
  static constexpr size_t kMaxLinks = 64;  ///< one more cancels the oldest
  static constexpr size_t kMaxLogins = 256;

  /// `saved`: from `encode`. Whatever cannot be read counts as logged out.
  explicit Logins(const std::string& saved);
  /// One line. It has no links, and no token.
  [[nodiscard]] std::string encode() const;

  /// `life`: of the login that the link will give.
  void add_link(std::string_view token, Duration life, Now now);
  /// Uses the link up, and makes `token` a login. kUnauthentic: the link is unknown, used or
  /// expired. kTooLarge: there are kMaxLogins.
  [[nodiscard]] Status redeem(std::string_view link, std::string_view token,
                              std::string_view browser, Now now);

  /// Null unless it is valid now. The pointer lasts until the next change.
  [[nodiscard]] const Login* find(std::string_view token, WallTime now) const;
  /// Those that are valid now, oldest first.
  [[nodiscard]] std::vector<Login> list(WallTime now) const;

  /// False: there is none with this id.
  bool revoke(std::string_view id);
  /// Unused links too.
  void revoke_all();

 private:
  struct Link {
    std::string digest;
    Instant expires;
    Duration life;
  };
  std::deque<Link> links_;
  std::vector<Login> logins_;
};

}  // namespace kith
