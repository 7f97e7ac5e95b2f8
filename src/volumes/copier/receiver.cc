#include "volumes/copier/receiver.h"

#include <algorithm>
#include <cerrno>

#include "base/listed.h"
#include "io/loop.h"
#include "volumes/copier/standby.h"
#include "volumes/tree/journal.h"

namespace kith::volumes {
namespace {

using enum Message::Kind;

/// Ends the connection. The next one reads the whole copy, and repairs it.
tl::unexpected<Error> changed_by_others() {
  return fail("files of the copy were changed or removed there, so it is compared in full");
}

/// The ops of one round. A whole copy changes only through the journal; an unfinished one directly.
class Round final : public OpSink {
 public:
  Round(CopyHost& host, const Items& items)
      : host_(host),
        items_(items),
        inventories_(host.inventories.of(items)),
        journal_(journal_path(host, items)) {
    for (const StorageItem& item : items)
      bases_.push_back(host.ledger.find(item).value_or(Copy{}).round);
  }

  Status put(const Op& op) override {
    constexpr int64_t kCheckEvery = 4 << 20;
    if (op.item >= items_.size())
      return fail(ErrorCode::kInvalid, "damaged copy data: no such volume");
    if (Status opened = open(); !opened) return opened;
    const auto size = static_cast<int64_t>(op.bytes.size() + op.path.size());
    if (op.kind == Op::Kind::kBarrier) return journaled_ ? journal_.put(op) : Status{};
    if (bases_[op.item] != 0) {
      if (!inventories_[op.item]->check_base(roots_[op.item].get(), op)) return changed_by_others();
      journaled_ = true;
      growth_ += size;
      return journal_.put(op);
    }
    if ((unchecked_ += size) > kCheckEvery) {
      unchecked_ = 0;
      if (usable_bytes(roots_[op.item].get()) == 0) return no_room(op.item);
    }
    const Status applied = applier_->put(op);
    return inventories_[op.item]->trusted() ? applied : changed_by_others();
  }

  Status sync() { return applier_ ? applier_->sync() : Status{}; }
  [[nodiscard]] bool empty() const { return !applier_; }

  /// Durable when it returns, but maybe not applied.
  Status commit(Message message, WallTime taken) {
    if (Status opened = open(); !opened) return opened;
    if (message.items != items_ || message.round == 0)
      return fail(ErrorCode::kInvalid, "damaged copy data: a commit");
    for (size_t i = 0; i < items_.size(); ++i) {
      const Copy own = *host_.ledger.find(items_[i]);
      if (own.whole() && !own.lineage.ancestor_of(message.copies[i].lineage))
        return fail("the copy of " + items_[i].text() + " there is not an ancestor of this one");
      if (own.whole() && growth_ > usable_bytes(roots_[i].get())) return no_room(i);
      message.copies[i].taken = taken;
    }
    if (Status synced = sync(); !synced) return synced;
    // Before a copy counts as whole, and while the primary can still repair it.
    for (size_t i = 0; i < items_.size(); ++i)
      if ((bases_[i] == 0 || message.last) && !inventories_[i]->check_all(roots_[i].get()))
        return changed_by_others();
    if (!journaled_) return record_round(host_, message, taken);
    message.bases = bases_;
    return journal_.commit(encode(message));
  }

 private:
  Status open() {
    if (applier_) return {};
    auto roots = open_copies(host_, items_);
    if (!roots) return fail(roots.error());
    roots_ = std::move(*roots);
    applier_.emplace(borrowed(roots_), inventories_);
    return {};
  }

  Status no_room(size_t item) const {
    return fail(ErrorCode::kTooLarge,
                "the disk for " + items_[item].text() + " is full there. Free some space");
  }

  CopyHost& host_;
  const Items& items_;
  Inventories inventories_;  ///< none is null: a connection begins only with all of them
  std::vector<uint64_t> bases_;
  std::vector<Fd> roots_;
  std::optional<Applier> applier_;
  JournalWriter journal_;
  bool journaled_ = false;
  int64_t growth_ = 0;  ///< at most
  int64_t unchecked_ = 0;
};

class Receiver {
 public:
  Receiver(CopyHost& host, Session& session, Wire& wire, Message offer)
      : host_(host),
        session_(session),
        wire_(wire),
        offer_(std::move(offer)),
        items_(offer_.items) {}

  void run() {
    ItemLocks::Hold hold = host_.locks.hold(items_, &session_);
    Status done = begin();
    while (done) done = round();
    note_age();
    if (session_.check()) update([&](CopyLink& link) { link.error = done.error().message; });
    hold.reset();
    wire_.refuse(done.error());
  }

 private:
  void update(const std::function<void(CopyLink&)>& change) {
    host_.links.update(items_, wire_.peer(), change);
  }

  /// Within a change of the ledger, which guards `verified`.
  bool has_round(const LedgerState& state, uint64_t round) const {
    return round != 0 && std::ranges::all_of(items_, [&](const StorageItem& item) {
             const auto copy = state.copies.find(item);
             const auto inventory = host_.inventories.of({item}).front();
             return inventory && inventory->trusted() && copy != state.copies.end() &&
                    copy->second.role == CopyRole::kStandby && copy->second.round == round &&
                    host_.verified[item] == round &&
                    !host_.places.locate(item, copy->second).empty();
           });
  }

  void set_verified(uint64_t round) {
    (void)host_.ledger.change([&](LedgerState&) {
      for (const StorageItem& item : items_) host_.verified[item] = round;
      return Status{};
    });
  }

  Status begin() {
    if (offer_.text != host_.user_mapping())
      return fail(ErrorCode::kInvalid,
                  "Docker's userns-remap differs there, so files would get other owners. Configure "
                  "both hosts alike");
    if (Status finished = finish_journals(host_, items_); !finished) return finished;
    bool resumes = false;
    const Status follows = host_.ledger.change([&](LedgerState& state) -> Status {
      for (size_t i = 0; i < items_.size(); ++i)
        if (const auto own = state.copies.find(items_[i]);
            own != state.copies.end() && !may_follow(own->second, offer_.copies[i].rank))
          return fail("it has a copy of " + items_[i].text() + " from a later primary");
      resumes = offer_.exact && has_round(state, offer_.round);
      return {};
    });
    if (!follows) return follows;
    update([](CopyLink& link) { link.greeted = true; });
    if (resumes) return wire_.send({.kind = kGreeting, .round = offer_.round});
    const auto sizes = wire_.ask({kGreeting}, kSizes);
    if (!sizes) return fail(sizes.error());
    if (sizes->items != items_) return fail(ErrorCode::kInvalid, "damaged copy data: the sizes");
    std::vector<uint64_t> seeds;
    for (const Copy& copy : offer_.copies) seeds.push_back(copy.lineage.seed);
    Manifest manifest(std::move(seeds));
    if (Status prepared = prepare_standby(host_, offer_, sizes->bytes, manifest, wire_); !prepared)
      return prepared;
    if (Status sent = manifest.describe(wire_); !sent) return sent;
    return wire_.send({kDone});
  }

  Status round() {
    Round round(host_, items_);
    while (true) {
      const auto message = wire_.receive(&round);
      if (!message) return fail(message.error());
      if (message->kind == kCommit) return commit(round, *message);
      if (message->kind == kVerify && round.empty()) return verify();
      if (message->kind == kCurrent && round.empty()) return stays_current(), Status{};
      if (message->kind != kMark) return fail("the primary has sent something unexpected");
      // A move must not leave the write-back of all that it has copied to the time when the service
      // is down.
      if (Status synced = offer_.exact ? Status{} : round.sync(); !synced) return synced;
      marked_ = read_now();
      if (Status sent = wire_.send({kDone}); !sent) return sent;
    }
  }

  Status commit(Round& round, const Message& message) {
    if (Status durable = round.commit(message, marked_.wall); !durable) return durable;
    is_current();
    noted_at_ = marked_.mono;
    const Status sent = wire_.send({kDone});
    if (Status applied = finish_journals(host_, items_); !applied) return applied;
    set_verified(message.round);
    if (!sent) return sent;
    return host_.ledger.change([&](const LedgerState& state) {
      return has_round(state, message.round) ? Status{} : changed_by_others();
    });
  }

  void is_current() {
    current_ = marked_.wall;
    update([&](CopyLink& link) {
      link.current_at = marked_.mono;
      link.error.clear();
    });
  }

  void stays_current() {
    is_current();
    const auto order = host_.links.receive_order(items_, wire_.peer());
    if (!order || order->note_every == Duration{} || marked_.mono < noted_at_ + order->note_every)
      return;
    noted_at_ = marked_.mono;
    note_age();
  }

  /// An idle set writes nothing, so the ledger's time falls behind. It is all that a reboot leaves.
  void note_age() {
    if (current_ == WallTime{}) return;
    (void)host_.ledger.change([&](LedgerState& state) {
      for (const StorageItem& item : items_)
        if (const auto copy = state.copies.find(item);
            copy != state.copies.end() && copy->second.round == host_.verified[item])
          copy->second.taken = current_;
      return Status{};
    });
  }

  Status verify() {
    std::vector<std::string> differing;
    for (const StorageItem& item : items_) {
      const Copy copy = host_.ledger.find(item).value_or(Copy{});
      const auto found = digest_of(host_.places.locate(item, copy), copy.lineage.seed, wire_);
      if (!found) return fail(found.error());
      if (*found == copy.digest) continue;
      differing.push_back(item.text());
      set_verified(0);
      if (Status kept = host_.places.set_aside(item, copy.role == CopyRole::kStandby); !kept)
        return kept;
    }
    return wire_.send({kDone, listed(differing)});
  }

  CopyHost& host_;
  Session& session_;
  Wire& wire_;
  Message offer_;
  const Items& items_;
  Now marked_{Instant::min(), {}};
  WallTime current_;
  Instant noted_at_ = Instant::min();
};

}  // namespace

void receive_copies(CopyHost& host, Session& session, Fd socket,
                    const std::function<void(const ReceiveOrder&)>& serves) {
  Wire wire(session, host.links.credentials());
  if (!wire.accept(std::move(socket), [&](const NodeId& peer) { return host.links.expects(peer); }))
    return;
  auto offer = wire.receive();
  if (!offer || offer->kind != kOffer) return;
  if (offer->items.empty() || !host.links.expects(wire.peer(), offer->items))
    return wire.refuse({ErrorCode::kUnavailable, "its copier does not expect this copy yet"});
  serves({offer->items, wire.peer()});
  Receiver(host, session, wire, std::move(*offer)).run();
}

}  // namespace kith::volumes
