#include "history/account.h"

#include <algorithm>
#include <cstdlib>
#include <tuple>

#include "base/json_fields.h"

namespace kith::history {
namespace {

/// Two hosts that have not heard from each other can give different incidents one number.
constexpr int64_t kMaxClockErrorMs = int64_t{3600} * 1000;

/// Another host's figures can be anything, and their sums must fit.
std::optional<int64_t> stored_number(const Json* json) {
  if (json == nullptr || !json->is_number_integer()) return std::nullopt;
  return std::clamp<int64_t>(json->get<int64_t>(), 0, int64_t{1} << 43);
}

/// An outage is a list, because a page holds hundreds.
Json account_json(const Account& one) {
  Json outages = Json::array();
  for (const auto& [name, outage] : one.outages)
    outages.push_back(Json::array(
        {name, outage.began - one.began, json_fields::write(outage.down_ms), outage.ran_on,
         json_fields::write(outage.lost_ms), outage.first_hand, outage.at_least}));
  return {{"host", one.host.hex()},
          {"episode", one.episode},
          {"name", one.name},
          {"epoch", one.epoch},
          {"cause", static_cast<int>(one.cause)},
          {"began", one.began},
          {"back", json_fields::write(one.back)},
          {"reach", one.reach},
          {"side", one.side.hex()},
          {"outages", std::move(outages)}};
}

std::optional<Account> read_account(const Json& json, const NodeId& witness) {
  const auto number = [&](const char* key) { return stored_number(member(json, key)); };
  const auto host = NodeId::from_hex(text_of(member(json, "host")));
  const auto episode = number("episode");
  const auto began = number("began");
  if (!host || !episode || !began) return std::nullopt;
  Account out{.host = *host,
              .episode = static_cast<uint32_t>(*episode),
              .name = text_of(member(json, "name")),
              .epoch = static_cast<uint64_t>(number("epoch").value_or(0)),
              .began = *began,
              .back = number("back"),
              .witness = witness,
              .reach = static_cast<uint32_t>(number("reach").value_or(0)),
              .side = NodeId::from_hex(text_of(member(json, "side"))).value_or(witness)};
  if (const auto cause = number("cause"); cause && *cause <= static_cast<int64_t>(Cause::kAllDown))
    out.cause = static_cast<Cause>(*cause);
  if (const Json* outages = member(json, "outages"); outages != nullptr && outages->is_array())
    for (const Json& one : *outages)
      if (one.is_array() && one.size() >= 6 && out.outages.size() < kMaxOutages)
        out.outages[text_of(&one[0])] = {out.began + stored_number(&one[1]).value_or(0),
                                         stored_number(&one[2]),
                                         text_of(&one[3]),
                                         stored_number(&one[4]),
                                         one[5] == true,
                                         one.size() > 6 && one[6] == true};
  return out;
}

}  // namespace

std::optional<int64_t> Account::ended() const {
  if (!back) return std::nullopt;
  int64_t out = std::max(began, *back);
  for (const auto& [key, outage] : outages) {
    if (!outage.down_ms) return std::nullopt;
    out = std::max(out, outage.began + *outage.down_ms);
  }
  return out;
}

bool Account::same_incident(const Account& other) const {
  return episode == other.episode && host == other.host &&
         (cause == Cause::kAllDown) == (other.cause == Cause::kAllDown) &&
         std::abs(began - other.began) <= kMaxClockErrorMs;
}

bool Account::explains_start(const NodeId& of, int64_t at) const {
  return host == of && cause >= Cause::kDockerDown && cause != Cause::kAllDown &&
         began < at + kToSeeMs && back.value_or(at) > at - kToSeeMs;
}

std::string Account::page() const {
  return kRecordPrefix + std::to_string(began / kPageMs % kPages);
}

std::vector<Account> accounts_in(std::span<const ActionRecord> records) {
  std::vector<Account> out;
  for (const ActionRecord& record : records) {
    const Json page = parse_json(record.body, kMaxActionBody).value_or(Json());
    if (const Json* list = member(page, "incidents"); list != nullptr && list->is_array())
      for (const Json& one : *list)
        if (auto account = read_account(one, record.host)) out.push_back(std::move(*account));
  }
  return out;
}

std::string page_json(std::vector<Account> accounts, int64_t now, std::span<const Account> open) {
  std::ranges::sort(accounts, std::greater{}, [&](const Account& one) {
    const bool lasts = !one.ended();
    const auto same = [&](const Account& other) { return other.same_incident(one); };
    return std::tuple(std::ranges::any_of(open, same), one.began > now - kKeptMs + kPageMs,
                      lasts || !one.outages.empty() || one.cause == Cause::kAllDown, one.began,
                      one.host, one.episode);
  });
  Json page = {{"incidents", Json::array()}};
  size_t size = dump(page).size();
  for (const Account& one : accounts) {
    Json json = account_json(one);
    const size_t more = dump(json).size() + 1;
    if (size + more > kMaxActionBody) continue;
    size += more;
    page["incidents"].push_back(std::move(json));
  }
  return dump(page);
}

}  // namespace kith::history
