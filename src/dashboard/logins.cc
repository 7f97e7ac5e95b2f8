#include "dashboard/logins.h"

#include <algorithm>

#include "base/json.h"
#include "gossip/crypto.h"

namespace kith {
namespace {

constexpr size_t kMaxBrowser = 200;

/// Tokens are compared by their digests, so the time of a comparison reveals nothing of them.
std::string digest_of(std::string_view token) {
  return to_hex(keyed_hash({}, "kith dashboard token", {as_bytes(token)}));
}

WallTime time_at(const Json& object, std::string_view key) {
  return {count_at(object, key)};
}

}  // namespace

Logins::Logins(const std::string& saved) {
  const Json list = parse_json(saved).value_or(Json());
  if (!list.is_array()) return;
  for (const Json& one : list)
    logins_.push_back({text_of(member(one, "digest")), time_at(one, "created_ms"),
                       time_at(one, "expires_ms"), text_of(member(one, "browser"))});
}

std::string Logins::encode() const {
  JsonList out;
  for (const Login& login : logins_)
    out.add({{"digest", login.digest},
             {"created_ms", login.created.ms},
             {"expires_ms", login.expires.ms},
             {"browser", login.browser}});
  return out.finish();
}

void Logins::add_link(std::string_view token, Duration life, Now now) {
  links_.push_back({digest_of(token), now.mono + kLinkLife, life});
  if (links_.size() > kMaxLinks) links_.pop_front();
}

Status Logins::redeem(std::string_view link, std::string_view token, std::string_view browser,
                      Now now) {
  const auto found = std::ranges::find(links_, digest_of(link), &Link::digest);
  if (found == links_.end() || now.mono >= found->expires)
    return fail(ErrorCode::kUnauthentic,
                "this link has been used, has expired, or is for another host. Run `kith ui` for "
                "a new one");
  logins_ = list(now.wall);
  if (logins_.size() >= kMaxLogins)
    return fail(ErrorCode::kTooLarge, "this host has " + std::to_string(kMaxLogins) +
                                          " logins already. Run `kith ui revoke --all`");
  const int64_t life_ms =
      std::chrono::duration_cast<std::chrono::milliseconds>(found->life).count();
  logins_.push_back({digest_of(token), now.wall, WallTime{now.wall.ms + life_ms},
                     std::string(browser.substr(0, kMaxBrowser))});
  links_.erase(found);
  return {};
}

const Login* Logins::find(std::string_view token, WallTime now) const {
  const auto found = std::ranges::find(logins_, digest_of(token), &Login::digest);
  return found != logins_.end() && now < found->expires ? &*found : nullptr;
}

std::vector<Login> Logins::list(WallTime now) const {
  std::vector<Login> valid = logins_;
  std::erase_if(valid, [&](const Login& login) { return now >= login.expires; });
  return valid;
}

bool Logins::revoke(std::string_view id) {
  return std::erase_if(logins_, [&](const Login& login) { return login.id() == id; }) != 0;
}

void Logins::revoke_all() {
  logins_.clear();
  links_.clear();
}

}  // namespace kith
