#include "copier/send/send_connection.h"

#include <algorithm>
#include <cassert>

#include "copier/parents.h"
#include "copier/tree/files.h"
#include "copier/trusted_path.h"

namespace kith::copier {

SendConnection::SendConnection(SendState& state)
    : state_(state),
      job_(state.job),
      items_(state.items),
      wire_(job_.session, job_.host.links.credentials()),
      sizes_(job_.items.size()) {
  wire_.before_batch = [this](size_t bytes) {
    const Duration wait = job_.host.bandwidth.reserve(bytes);
    if (Status slept = wait > Duration{} ? job_.session.sleep(wait) : Status{}; !slept)
      return slept;
    state_.report.sent(static_cast<int64_t>(bytes));
    return Status{};
  };
}

Result<Message> SendConnection::offer() {
  if (Status connected = wire_.connect(job_.order.address, job_.to); !connected)
    return fail(connected.error());
  const Items set = job_.host.links.send_order(job_.set, job_.to).value_or(SendOrder{}).items;
  std::vector<Copy> copies = items_.capture;
  // A new primary records its disk only when it first reads the item, and the standby notes it.
  for (Copy& copy : copies)
    if (copy.disk.empty())
      copy.disk = identity_of(mount_above(resolved(copy.path).value_or(copy.path) + "/") + "/");
  return wire_.ask({.kind = Message::Kind::kOffer,
                    .text = job_.host.user_mapping(),
                    .items = job_.items,
                    .copies = copies,
                    .exact = job_.exact(),
                    .manifests = true,
                    .parents = parents_of(job_.items, !job_.exact()),
                    .set = job_.items == set ? Items{} : set,
                    .sender = state_.id},
                   Message::Kind::kGreeting);
}

Result<Items> SendConnection::open() {
  const auto greeting = offer();
  if (!greeting) return fail(greeting.error());
  if (greeting->items != job_.items) return fail("its copier has sent something unexpected");
  if (greeting->copies.empty()) return fail("its kith is older than 0.6.0. Upgrade it");
  stream_ = greeting->stream;
  state_.report.greeted(state_.id, greeting->sd_card);
  items_.theirs = greeting->copies;
  if (Items added = items_.added(); !added.empty()) return added;
  if (Status alone = job_.exact() ? Status{} : items_.writers.check(false); !alone)
    return fail(alone.error());
  for (size_t i = 0; i < job_.items.size(); ++i) {
    const TrackerHold& tracker = items_.trackers.emplace_back(job_.host.trackers.acquire(
        job_.items[i], items_.capture[i], job_.to, job_.host.links.targets(job_.items[i])));
    tracker->changes.set_at_rest(false);
    if (state_.refused.commit && !tracker->manifest.consistent()) tracker->manifest.clear();
  }
  state_.refused.commit = false;
  const auto sources = items_.open(true);
  if (!sources) return fail(sources.error());
  if (Status learned = learn(*greeting, *sources); !learned) return fail(learned.error());
  return Items{};
}

Status SendConnection::learn(const Message& greeting, Sources sources) {
  Message sizes{.kind = Message::Kind::kSizes, .items = job_.items, .digests = items_.digests()};
  sizes.arrivals = true;
  const bool measures =
      state_.refused.cramped && job_.exact() && items_.complete() && !items_.displaced();
  std::vector<Learner> learners;
  int64_t total = 0;
  for (size_t i = 0; i < job_.items.size(); ++i) {
    Manifest& manifest = items_.trackers[i]->manifest;
    const bool has_it =
        i < greeting.digests.size() && greeting.digests[i] == sizes.digests[i] && !manifest.empty();
    const auto source =
        std::ranges::find_if(sources, [&](const Source& one) { return one.how.item == i; });
    const auto size = (has_it && job_.exact() && !measures) || source == sources.end()
                          ? TreeSize{}
                          : measure(source->root);
    if (!size) {
      setback.item = i;
      return fail(size.error().code, job_.items[i].text() + ": " + size.error().message);
    }
    sizes.bytes.push_back(size->allocated);
    sizes.whiteouts.push_back(manifest.whiteouts());
    if (measures) sizes.names.push_back(size->names);
    total += sizes_[i] = size->bytes;
    learners.emplace_back(manifest);
  }
  state_.report.measured(total);
  OpCallback list([&](const Op& op) {
    return op.item < learners.size() ? learners[op.item].put(op)
                                     : fail(ErrorCode::kInvalid, "damaged list of files");
  });
  const auto answer = wire_.ask(sizes, Message::Kind::kDone, &list);
  if (!answer) return fail(answer.error());
  if (answer->items != job_.items || answer->copies.empty())
    return fail("its copier has sent something unexpected");
  if (answer->whiteouts.empty()) return fail("its kith is older than 0.6.0. Upgrade it");
  items_.theirs = answer->copies;
  apart_ = answer->apart;
  for (size_t i = 0; i < job_.items.size(); ++i) {
    if (!learners[i].begun()) continue;
    if (Status learned = learners[i].finish(); !learned) return learned;
    items_.trackers[i]->changes.suspect_all();
    items_.trackers[i]->manifest.commit();
  }
  if (state_.refused.bytes == 0 && total != 0 && !state_.refused.cramped)
    state_.report.clear_error();
  return answer->arrivals ? learn_arrivals() : Status{};
}

Status SendConnection::learn_arrivals() {
  arrived_.emplace();
  OpCallback list([this](const Op& op) { return arrived_->learn(op); });
  const auto end = wire_.receive(&list);
  if (!end) return fail(end.error());
  return end->kind == Message::Kind::kDone ? Status{}
                                           : fail("its copier has sent something unexpected");
}

Status SendConnection::await_clearance() {
  for (const Instant until = read_now().mono + kClearanceComes;;) {
    auto now = read_clearances(job_.items, job_.to);
    if (now) return clearances_ = std::move(*now), Status{};
    state_.report.awaits_clearance();
    if (read_now().mono >= until) return fail(now.error());
    if (Status slept = job_.session.sleep(kClearancePoll); !slept) return slept;
    clearance_wait_ += kClearancePoll;
  }
}

bool SendConnection::has_clearance() {
  auto now = read_clearances(job_.items, job_.to);
  if (now) clearances_ = std::move(*now);
  return now.has_value();
}

bool SendConnection::still_cleared() const {
  const auto now = read_clearances(job_.items, job_.to);
  return now && *now == clearances_;
}

Status SendConnection::ask_for_flaw(const Message& question) {
  const auto answer = wire_.ask(question, Message::Kind::kDone);
  if (!answer) return fail(answer.error());
  state_.report.standby_flaw = answer->text;
  state_.report.exposure = answer->exposure;
  return {};
}

Status SendConnection::mark(Message message) {
  constexpr Duration kParentsEvery = std::chrono::seconds(20);
  if (const Instant now = read_now().mono; message.last || now >= parents_at_) {
    parents_at_ = now + kParentsEvery;
    const bool is_private = std::ranges::any_of(user_items(job_.items), [](const auto& item) {
      return !is_volume(item) && has_private_parent(item.name);
    });
    if (std::exchange(was_private_, is_private) || is_private)
      message.parents = parents_of(job_.items, false);
  }
  Status answered = ask_for_flaw(message);
  answered_at_ = read_now().mono;
  return answered;
}

Status SendConnection::put(const Op& op) {
  if (std::ranges::count(apart_, job_.items[op.item]) != 0) return {};
  uncommitted_.bytes += std::ssize(op.bytes);
  uncommitted_.ops = uncommitted_.ops || op.kind != Op::Kind::kKeep;
  Status sent = op.kind == Op::Kind::kKeep ? keep(op)
                : arrived_ ? arrived_->send(op, items_.trackers[op.item]->manifest.seed(), wire_)
                           : wire_.put(op);
  setback.at_sink = !sent;
  if (sent) state_.report.flowed(0, std::ssize(op.bytes), uncommitted_.bytes);
  return sent;
}

Status SendConnection::keep(Op op) {
  const auto cause = static_cast<KeepCause>(op.offset);
  const bool may_be_a_write = items_.trackers[op.item]->after_crash &&
                              (cause == KeepCause::kChanged || cause == KeepCause::kDiffers);
  if (may_be_a_write)
    op.length = 1;
  else
    state_.report.suspect_damage();
  uncommitted_.ops = true;
  return wire_.put(op);
}

Status SendConnection::end_capture(bool last) {
  const bool commits = uncommitted_.ops || last || items_.capture != acknowledged_;
  quiet_under_.reset();
  if (!commits && items_.complete() && job_.order.interval <= kLongestQuietInterval)
    quiet_under_ = job_.order;
  Status sent = commits ? commit(last, items_.behind())
                        : wire_.send({.kind = Message::Kind::kCurrent, .behind = items_.behind()});
  worked_ = worked_ || sent.has_value();
  state_.report.has_round_trip(wire_.round_trip());
  return sent;
}

Status SendConnection::end_brief_capture() {
  return uncommitted_.ops || items_.capture != acknowledged_ ? commit(false, true) : Status{};
}

Status SendConnection::commit(bool last, bool behind) {
  const uint64_t round = random_number();
  std::vector<Copy> copies = items_.capture;
  for (const auto& [index, why] : items_.left_out()) {
    // Only a copy that can stay as it is, and never in a handover.
    assert(items_.follows(index) && !last);
    copies[index] = items_.theirs[index];
    copies[index].rank = items_.capture[index].rank;
  }
  Status durable = ask_for_flaw({.kind = Message::Kind::kCommit,
                                 .items = job_.items,
                                 .copies = as_committed(copies),
                                 .round = round,
                                 .last = last,
                                 .behind = behind,
                                 .must_follow = last ? job_.order.must_follow : Items{}});
  state_.refused.commit = !durable && durable.error().code == ErrorCode::kRefused;
  if (!durable) return durable;
  state_.committed_round = round;
  state_.refused = {};
  uncommitted_ = {};
  arrived_.reset();
  acknowledged_ = items_.capture;
  for (Copy& copy : copies) copy.role = CopyRole::kStandby, copy.round = round;
  items_.theirs = std::move(copies);
  reopens_ = std::ranges::any_of(items_.trackers, [](const TrackerHold& one) {
    return one->manifest.database().can_return_to_disk();
  });
  return {};
}

Status SendConnection::verify() {
  const auto answer = wire_.ask({Message::Kind::kVerify}, Message::Kind::kDone);
  return answer ? state_.report.verified(answer->text) : fail(answer.error());
}

bool SendConnection::may_be_quiet(Instant now) const {
  if (quiet_under_ != job_.order || !items_.complete() || now >= state_.confirm_at ||
      now > state_.marked + 2 * job_.order.interval || !wire_.delivered() || !still_cleared())
    return false;
  for (size_t i = 0; i < job_.items.size(); ++i)
    if (job_.host.ledger.find(job_.items[i]) != acknowledged_[i]) return false;
  return true;
}

Status SendConnection::send_quiet(Instant looked) {
  assert(items_.complete() && !has_ops());
  return wire_.send({.kind = Message::Kind::kQuiet, .quiet = looked - answered_at_});
}

Result<bool> SendConnection::renew_mark() {
  const std::string news = state_.report.standby_flaw + state_.report.exposure;
  Status asked = mark({.kind = Message::Kind::kMark});
  // No look has followed that answer yet.
  if (asked) asked = wire_.send({.kind = Message::Kind::kCurrent, .behind = true});
  if (!asked) return fail(asked.error());
  return state_.report.standby_flaw + state_.report.exposure == news;
}

Lookout::Post SendConnection::post(const Stillness& still) {
  return {job_.set, job_.items,          acknowledged_, wire_,         job_.session,
          stream_,  job_.order.interval, answered_at_,  state_.marked, still};
}

}  // namespace kith::copier
