#include "dashboard/login_api.h"

#include <sodium.h>

#include <array>

#include "base/json.h"
#include "base/time_text.h"
#include "dashboard/http_reply.h"
#include "gossip/crypto.h"

namespace kith {
namespace {

std::string fresh_token() {
  init_crypto();
  std::array<uint8_t, 20> bytes{};
  randombytes_buf(bytes.data(), bytes.size());
  return to_hex(bytes);
}

}  // namespace

bool LoginApi::logged_in(const HttpRequestHead& request) const {
  return logins_.find(request.headers.get(kLoginHeader), read_now().wall) != nullptr;
}

void LoginApi::log_in(const ExchangePtr& exchange) {
  const HttpHeaders& headers = exchange->request().headers;
  const std::string token = fresh_token();
  const Status redeemed =
      logins_.redeem(headers.get(kLoginHeader), token, headers.get("User-Agent"), read_now());
  if (!redeemed)
    return send_refusal(exchange, {redeemed.error().code == ErrorCode::kUnauthentic ? 403 : 409,
                                   redeemed.error().message});
  // A full disk must not lock its owner out. The login then lasts until the agent stops.
  save([exchange, token](const Status&) { send_private(exchange, 200, dump({{"token", token}})); });
}

void LoginApi::log_out(const ExchangePtr& exchange) {
  const Login* login = logins_.find(exchange->request().headers.get(kLoginHeader), read_now().wall);
  finish_revoking(exchange, login != nullptr && logins_.revoke(login->id()) ? 1 : 0);
}

void LoginApi::make_link(const ExchangePtr& exchange, const Endpoint& listener) {
  std::chrono::seconds life = kDefaultLife;
  if (!parameter(exchange, "seconds").empty()) {
    const auto asked = number_parameter(exchange, "seconds", 1, kMaxLife.count());
    if (!asked) return send_refusal(exchange, asked.error());
    life = std::chrono::seconds(*asked);
  }
  const std::string token = fresh_token();
  logins_.add_link(token, life, read_now());
  send_private(exchange, 200,
               dump({{"token", token},
                     {"address", listener.text()},
                     {"link_seconds", Logins::kLinkLife / std::chrono::seconds(1)},
                     {"login_seconds", life.count()}}));
}

void LoginApi::list(const ExchangePtr& exchange) const {
  JsonList out;
  for (const Login& login : logins_.list(read_now().wall))
    out.add({{"id", login.id()},
             {"created", rfc3339(login.created)},
             {"expires", rfc3339(login.expires)},
             {"browser", login.browser}});
  send_private(exchange, 200, out.finish());
}

void LoginApi::revoke(const ExchangePtr& exchange, const std::string& id) {
  if (!logins_.revoke(id))
    return send_refusal(exchange,
                        {404, "login " + id + " not found on this host; `kith ui ls` lists them"});
  finish_revoking(exchange, 1);
}

void LoginApi::revoke_all(const ExchangePtr& exchange) {
  const size_t count = logins_.list(read_now().wall).size();
  logins_.revoke_all();
  finish_revoking(exchange, count);
}

void LoginApi::finish_revoking(const ExchangePtr& exchange, size_t count) {
  save([exchange, count](const Status& saved) {
    if (saved) return send_private(exchange, 200, dump({{"revoked", count}}));
    send_refusal(exchange, {500, "revoked only until the agent restarts: " + saved.error().message +
                                     ". Fix that, then run `kith ui revoke --all`"});
  });
}

void LoginApi::save(std::function<void(const Status&)> then) {
  if (!disk_) disk_.emplace(loop_);
  if (!disk_->submit([write = save_, text = logins_.encode()] { return write(text); }, then))
    then(fail(ErrorCode::kUnavailable, "the disk does not keep up"));
}

}  // namespace kith
