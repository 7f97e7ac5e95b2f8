#include "overlay/plan/encryption_switch.h"

#include <doctest/doctest.h>

#include <vector>

namespace kith::encryption_switch_test {
namespace {

using enum EncryptionStage;
using Stages = std::vector<EncryptionStage>;

EncryptionSwitch stored_at(EncryptionStage stage, EncryptSetting setting = EncryptSetting::kAuto) {
  MeshRecord stored;
  stored.stage = stage;
  return {setting, &stored};
}

EncryptionStage step(EncryptionSwitch& host, bool proven, const Stages& others, Instant now = {}) {
  host.advance({.overlay = true, .known = true, .proven = proven, .others = others}, now);
  return host.stage();
}

EncryptionStage new_host_beside(const Stages& others) {
  EncryptionSwitch host(EncryptSetting::kAuto, nullptr);
  return step(host, false, others);
}

}  // namespace

TEST_CASE("encryption switch: a new host sends clear text only in a cluster that does") {
  CHECK(new_host_beside({}) == kClosed);
  CHECK(new_host_beside({kUndecided, kUndecided}) == kClosed);
  for (const EncryptionStage clear : {kUnstated, kOff, kClear, kProven}) {
    CHECK(new_host_beside({kUndecided, clear}) == kClear);
    CHECK(new_host_beside({kSending, clear}) == kClosed);
  }
}

TEST_CASE("encryption switch: nothing is decided without a network or the others' records") {
  EncryptionSwitch host(EncryptSetting::kAuto, nullptr);
  host.advance({.overlay = false, .known = true}, {});
  host.advance({.overlay = true, .known = false}, {});
  CHECK(host.stage() == kUndecided);
}

TEST_CASE("encryption switch: an upgraded cluster without a network counts as a new one") {
  EncryptionSwitch host = stored_at(kUnstated);
  host.advance({}, {});
  CHECK(step(host, false, {kUndecided}) == kClosed);
}

TEST_CASE("encryption switch: an upgraded host waits for every other at each step") {
  const Instant later = Instant() + EncryptionSwitch::kLinger;
  EncryptionSwitch host = stored_at(kUnstated);
  CHECK(step(host, false, {kProven, kProven}) == kClear);
  for (const EncryptionStage behind : {kUnstated, kUndecided, kOff, kClear})
    CHECK(step(host, true, {kProven, behind}) == kProven);
  CHECK(step(host, false, {kProven, kProven}) == kClear);
  host.advance({.overlay = false, .known = true}, {});
  CHECK(step(host, false, {}) == kClear);
  CHECK(step(host, true, {kProven, kClosed}) == kSending);
  CHECK(step(host, false, {kClear, kClosed}, later) == kSending);
  CHECK(step(host, false, {kSending, kClosed}) == kSending);
  CHECK(host.next_deadline() == later);
  CHECK(step(host, false, {kSending, kClosed}, later) == kClosed);
  CHECK(host.next_deadline() == kNever);
}

TEST_CASE("encryption switch: only the opt-out leads back to clear text") {
  for (const EncryptionStage stage : {kSending, kClosed, kAlwaysClosed}) {
    EncryptionSwitch host = stored_at(stage);
    CHECK(step(host, false, {kUnstated, kOff}) == stage);
    EncryptionSwitch opted_out = stored_at(stage, EncryptSetting::kPerNetwork);
    CHECK(step(opted_out, true, {kClosed}) == kOff);
  }
  CHECK(stored_at(kClear, EncryptSetting::kAll).stage() == kClosed);
  MeshRecord older;
  older.encrypts_all = true;
  CHECK(EncryptionSwitch(EncryptSetting::kAuto, &older).stage() == kAlwaysClosed);
}

}  // namespace kith::encryption_switch_test
