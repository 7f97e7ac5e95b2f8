#include "node/copies/room_permits.h"

#include <algorithm>

#include "alerts/receiver.h"
#include "base/json.h"
#include "node/store/catalog.h"
#include "state/service_spec.h"

namespace kith {

Duration time_to_alert(const Catalog& catalog) {
  constexpr Duration kToDeliver = std::chrono::minutes(1);  // by the first or the second sender
  Duration out = RoomPermits::kHeardByAll;
  for (const auto& [key, secret] : catalog.data()) {
    if (!key.starts_with("secret/kith-alert-")) continue;
    const Json setting = Json::parse(from_base64(secret->data).value_or(Bytes{}), nullptr, false);
    const auto delay = setting.contains("delay") && setting["delay"].is_string()
                           ? duration_from(setting["delay"].get<std::string>())
                           : std::nullopt;
    out = std::max(out, delay.value_or(alerts::Receiver{}.delay) + kToDeliver);
  }
  return out;
}

std::vector<StorageItem> RoomPermits::update(const Facts& facts, Instant now) {
  auto before = std::exchange(wants_, {});
  std::vector<StorageItem> out;
  if (facts.own == nullptr || facts.primary == nullptr) return out;
  for (const auto& [item, record] : facts.own->copies) {
    const PublishedCopy* source = facts.primary->find(item);
    if (!record.wants_room || source == nullptr || !source->standbys.contains(facts.own->node))
      continue;
    Want& want = wants_[item] = before.try_emplace(item, Want{now}).first->second;
    // A primary that cannot use its own copy may need this one.
    const bool stale = source->standbys.at(facts.own->node) == StandbyState::kStale &&
                       source->trouble.empty() && std::ranges::count(facts.too_old, item) != 0;
    want.stale_since = stale ? std::min(want.stale_since, now) : kNever;
    if (want.stale_since <= now - kHeardByAll && want.since <= now - facts.to_alert)
      out.push_back(item);
  }
  return out;
}

}  // namespace kith
