#include "api/native/admission_api.h"

#include "api/error.h"
#include "api/exchange.h"
#include "base/json.h"

namespace kith {
namespace {

constexpr size_t kMaxInvitationRequest = size_t{32} * 1024;

}  // namespace

void AdmissionApi::handle(const ExchangePtr& exchange, const std::string& id) {
  if (admission_ == nullptr) return exchange->send_error(404, "page not found");
  if (exchange->request().method != "POST") return list_removed(exchange);
  if (!id.empty()) return ban(exchange, id);
  exchange->collect(kMaxInvitationRequest,
                    [this, exchange](const Bytes& body) { invite(exchange, as_text(body)); });
}

void AdmissionApi::list_removed(const ExchangePtr& exchange) const {
  JsonList list;
  for (const RemovedNode& removed : admission_->removed_nodes())
    list.add({{"id", removed.node.docker_id()},
              {"name", removed.name},
              {"refused", removed.marked},
              {"has_key", removed.has_key},
              {"advice", removed.has_key ? removal_advice(removed) : ""}});
  exchange->send_json(200, list.finish());
}

void AdmissionApi::ban(const ExchangePtr& exchange, const std::string& id) {
  for (const RemovedNode& removed : admission_->removed_nodes())
    if (removed.node.docker_id() == id)
      return cluster_.remove_node(removed.node, true, [exchange](const Status& banned) {
        banned ? exchange->send_json(200, "{}") : refuse_with(exchange, banned.error());
      });
  exchange->send_error(404, "removed node " + id + " not found");
}

void AdmissionApi::invite(const ExchangePtr& exchange, std::string_view body) {
  const auto request = parse_json(body);
  if (!request) return refuse_with(exchange, request.error());
  if (field(*request, {"successor"}) == true)
    return admission_->invite_successor(text_at(*request, "token"), [exchange](const Status& done) {
      done ? exchange->send_json(200, "{}") : refuse_with(exchange, done.error());
    });
  const Json* seconds = member(*request, "seconds");
  if (seconds == nullptr || !seconds->is_number_unsigned() || seconds->get<uint64_t>() > UINT32_MAX)
    return exchange->send_error(400, "seconds must be a number, such as 3600");
  const Status invited = admission_->invite(
      text_of(member(*request, "token")), text_of(member(*request, "text")),
      std::chrono::seconds(seconds->get<int64_t>()), text_at(*request, "witness_at"));
  if (!invited) return refuse_with(exchange, invited.error());
  exchange->send_json(200, dump({{"issuer", cluster_.self().hex()}}));
}

}  // namespace kith
