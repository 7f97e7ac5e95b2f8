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

template <class Enum>
Enum stored_choice(const Json* json, Enum last, Enum otherwise) {
  const auto number = stored_number(json);
  return number && *number <= static_cast<int64_t>(last) ? static_cast<Enum>(*number) : otherwise;
}

/// An outage is a list, because a page holds hundreds. 0.6.0 knows its first seven fields.
Json outage_json(const std::string& name, const Outage& outage, int64_t began) {
  Json out = Json::array(
      {name, outage.began - began, json_fields::write(outage.down_ms), outage.ran_on,
       json_fields::write(outage.loss.value_or(WriteLoss{}).bound()), outage.first_hand,
       outage.at_least, outage.loss ? Json(static_cast<int>(outage.loss->kind)) : Json(),
       outage.timed ? 1 : 0, outage.presumed ? 1 : 0, static_cast<int>(outage.started_by)});
  const bool no_commit = outage.loss && outage.loss->no_commit;
  if (outage.data || no_commit) out.push_back(json_fields::write(outage.data));
  if (no_commit) out.push_back(1);
  return out;
}

Outage read_outage(const Json& list, int64_t began) {
  const auto at = [&](size_t index) { return index < list.size() ? &list[index] : nullptr; };
  Outage out{.began = began + stored_number(at(1)).value_or(0),
             .down_ms = stored_number(at(2)),
             .ran_on = text_of(at(3)),
             .first_hand = list[5] == true,
             .at_least = at(6) != nullptr && list[6] == true,
             .timed = stored_number(at(8)) == 1,
             .presumed = stored_number(at(9)) == 1,
             .started_by = stored_choice(at(10), StartedBy::kRestore, StartedBy::kNone)};
  if (const auto lost_ms = stored_number(at(4)); lost_ms || stored_number(at(7)))
    out.loss = WriteLoss::of(lost_ms, list.size() > 7 && list[7] == 0, stored_number(at(12)) == 1);
  if (at(11) != nullptr && list[11].is_number_unsigned()) out.data = list[11].get<uint64_t>();
  return out;
}

/// Its times are by the clock of its beginning, so that an agent of 0.6.0 finds the same incident.
Json account_json(Account one) {
  const int64_t clock_set = one.clock_set;
  one.set_clock(-clock_set);
  Json outages = Json::array();
  for (const auto& [name, outage] : one.outages)
    outages.push_back(outage_json(name, outage, one.began));
  Json out = {{"host", one.host.hex()},
              {"episode", one.episode},
              {"name", one.name},
              {"epoch", one.epoch},
              {"cause", static_cast<int>(one.cause)},
              {"began", one.began},
              {"back", json_fields::write(one.back)},
              {"reach", one.reach},
              {"side", one.side.hex()},
              {"outages", std::move(outages)}};
  if (one.action != Action::kNone) out["action"] = static_cast<int>(one.action);
  if (one.operation != 0) out["operation"] = one.operation;
  if (one.timed) out["timed"] = 1;
  if (clock_set != 0) out[clock_set > 0 ? "forward" : "backward"] = std::abs(clock_set);
  return out;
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
  out.cause = stored_choice(member(json, "cause"), Cause::kAllDown, Cause::kHostDown);
  out.action = stored_choice(member(json, "action"), Action::kDisplacement, Action::kNone);
  out.operation = static_cast<uint32_t>(number("operation").value_or(0));
  out.timed = number("timed") == 1;
  if (const Json* outages = member(json, "outages"); outages != nullptr && outages->is_array())
    for (const Json& one : *outages)
      if (one.is_array() && one.size() >= 6 && out.outages.size() < kMaxOutages)
        out.outages[text_of(&one[0])] = read_outage(one, out.began);
  out.set_clock(number("forward").value_or(0) - number("backward").value_or(0));
  return out;
}

}  // namespace

void Outage::add_loss(const Outage& other) {
  if (other.loss) loss = WriteLoss::worst(loss.value_or(WriteLoss::none()), *other.loss);
  presumed = presumed || other.presumed;
  started_by = std::max(started_by, other.started_by);
}

bool Account::has_loss() const {
  return std::ranges::any_of(outages, [](const auto& one) { return one.second.has_loss(); });
}

void Account::set_clock(int64_t forward_ms) {
  clock_set += forward_ms;
  began += forward_ms;
  if (back) *back += forward_ms;
  for (auto& [key, outage] : outages) outage.began += forward_ms;
}

void Account::align_with(const Account& other) {
  // Else its witness has first seen the incident after the jump.
  if (std::abs(first_date() - other.first_date()) <= std::abs(began - other.began))
    set_clock(other.clock_set - clock_set);
  clock_set = other.clock_set;
}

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
  // A witness that has missed a restart of the agent gives the next incident its number.
  const auto precedes = [](const Account& one, const Account& later) {
    return one.epoch != 0 && one.epoch < later.epoch && one.back && *one.back <= later.began;
  };
  return episode == other.episode && host == other.host && !precedes(*this, other) &&
         !precedes(other, *this) &&
         (cause == Cause::kAllDown) == (other.cause == Cause::kAllDown) &&
         std::min(std::abs(began - other.began), std::abs(first_date() - other.first_date())) <=
             kMaxClockErrorMs;
}

bool Account::explains_start(const NodeId& of, int64_t at) const {
  return host == of && cause >= Cause::kDockerDown && cause != Cause::kAllDown &&
         began < at + kToSeeMs && back.value_or(at) > at - kToSeeMs;
}

std::string Account::page() const {
  return kRecordPrefix + std::to_string(std::max<int64_t>(first_date(), 0) / kPageMs % kPages);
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
