#include "state/witness_doc.h"

#include "base/json.h"
#include "gossip/crypto.h"
#include "state/voters_doc.h"

namespace kith {

std::string WitnessDoc::key() const {
  return std::string(kWitnessPrefix) + group_text(id);
}

ClusterKey WitnessDoc::link_key() const {
  return {keyed_hash(secret.secret, "kith witness link 1", {})};
}

ClusterKey witness_token(const ClusterKey& invitation) {
  return {keyed_hash(invitation.secret, "kith witness token 1", {})};
}

std::string to_json(const WitnessDoc& doc) {
  Json json = {{"issuer", doc.issuer.hex()},
               {"name", doc.name},
               {"host", doc.address.host},
               {"port", doc.address.port}};
  if (!doc.node.none()) json["node"] = doc.node.hex(), json["secret"] = doc.secret.base64();
  if (doc.token) json["token"] = doc.token->base64();
  if (!doc.replaces.none()) json["replaces"] = doc.replaces.hex();
  return dump_sorted(json);
}

std::optional<WitnessDoc> witness_from(std::string_view key, std::string_view text) {
  const std::optional<Json> json = parse_object(text);
  const Json* port = json ? member(*json, "port") : nullptr;
  if (port == nullptr || !port->is_number_unsigned() || !key.starts_with(kWitnessPrefix))
    return std::nullopt;
  const auto field = [&](const char* name) { return text_of(member(*json, name)); };
  const auto node = [&](const char* name) {
    return NodeId::from_hex(field(name)).value_or(NodeId{});
  };
  WitnessDoc doc{.id = group_from(key.substr(kWitnessPrefix.size())),
                 .issuer = node("issuer"),
                 .node = node("node"),
                 .name = field("name"),
                 .address = {field("host"), port->get<uint16_t>()},
                 .replaces = node("replaces")};
  if (const auto token = ClusterKey::parse(field("token"))) doc.token = *token;
  const auto secret = ClusterKey::parse(field("secret"));
  if (doc.key() != key || secret.has_value() == doc.node.none()) return std::nullopt;
  if (secret) doc.secret = *secret;
  return doc;
}

}  // namespace kith
