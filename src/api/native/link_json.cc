#include "api/native/link_json.h"

#include <array>
#include <chrono>

#include "base/json.h"

namespace kith {
namespace {

int64_t microseconds_of(Duration time) {
  return std::chrono::duration_cast<std::chrono::microseconds>(time).count();
}

std::string round_trip_text(Duration time) {
  const int64_t tenths = (microseconds_of(time) + 50) / 100;
  if (tenths >= 100) return std::to_string((tenths + 5) / 10) + " ms";
  return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " ms";
}

}  // namespace

std::string link_text(const LinkEntry& link) {
  using enum LinkEntry::Route;
  const bool partly = link.encrypts == LinkEntry::Encrypts::kEncryptedNetworks;
  if (link.route == kUntested) return "not tested yet";
  if (link.route == kDown) return partly ? "down for encrypted networks" : "down";
  constexpr std::array kEncryption = {"not encrypted", "encrypted on encrypted networks only",
                                      "encrypted"};
  return (link.route == kRelayed ? "relayed by " + link.relay : std::string("direct")) +
         (link.crosses_nat ? " across NAT, " : ", ") +
         kEncryption.at(static_cast<size_t>(link.encrypts)) +
         (link.round_trip ? ", " + round_trip_text(*link.round_trip) : "");
}

Json link_json(const LinkEntry& link) {
  constexpr std::array kRoutes = {"direct", "relayed", "down", "untested"};
  constexpr std::array kEncrypts = {"none", "per-network", "all"};
  return {{"node", link.node},
          {"route", kRoutes.at(static_cast<size_t>(link.route))},
          {"relay", link.relay},
          {"encrypted", kEncrypts.at(static_cast<size_t>(link.encrypts))},
          {"nat", link.crosses_nat},
          {"round_trip_us", link.round_trip ? Json(microseconds_of(*link.round_trip)) : Json()},
          {"text", link_text(link)}};
}

}  // namespace kith
