// The steps of `kith move --stack`.

#include <algorithm>

#include "base/json.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "projects/hosts/unit_fates.h"
#include "projects/operations/steps.h"
#include "projects/places.h"

namespace kith::op {
namespace {

constexpr Duration kArrivalLimit = std::chrono::minutes(10);
/// Hosts hear of a move, and of its end, one after the other.
constexpr Duration kHostsAgree = std::chrono::seconds(10);
constexpr Duration kPingAgain = std::chrono::milliseconds(500);

/// Takes one service after the other to the target. `Memory::subject` is the one in hand, and
/// `Memory::cursor` its stage.
class Mover {
 public:
  explicit Mover(Turn& turn) : turn_(turn), order_(turn.operation.move), memory_(turn.memory) {}

  Next run() {
    const auto places = places_to_move();
    if (!places) return Fail{places.error().message};
    settle_loss(*places);
    const auto current = std::ranges::find(*places, memory_.subject, &Place::name);
    if (current != places->end() && (memory_.cursor > kPinging || !arrived(*current)))
      return bring(*current);
    const auto next =
        std::ranges::find_if(*places, [&](const Place& one) { return !arrived(one); });
    if (next == places->end()) return Done{};
    memory_ = {.entered = turn_.view.now.mono, .subject = next->name};
    turn_.answer.reset();
    return bring(*next);
  }

 private:
  enum Stage : uint8_t { kUnasked, kPinging, kRequesting, kTransferring, kArriving };

  /// Those with data come first, since the others may follow them.
  Result<std::vector<Place>> places_to_move() {
    std::vector<Place> all = places_of(turn_.project, turn_.view, order_.to);
    std::ranges::sort(all, {}, [](const Place& one) { return std::pair(!one.has_data, one.name); });
    Operation& operation = turn_.operation;
    std::vector<Place> out;
    for (Place& place : all) {
      if (order_.data_only) {
        if (place.has_data && place.movable) out.push_back(std::move(place));
      } else if (place.spread) {
        operation.add_note(place.name +
                           " stays as it is, because its replicas may run on several hosts");
      } else if (place.movable && (place.has_data || !place.host.none() || in_hand(place))) {
        if (operation.kind == Operation::Kind::kMove &&
            std::ranges::count(operation.services, place.name) == 0)
          operation.services.push_back(place.name);
        out.push_back(std::move(place));
      } else if (place.has_data && !place.job && place.host != order_.to) {
        return fail("the data of " + Subject::of(place.name).text() +
                    " cannot move, because it is stopped and not protected. Run `kith deploy` or "
                    "`kith protect` first");
      }
    }
    return out;
  }

  /// A restore replaces the data anyway.
  void settle_loss(const std::vector<Place>& places) {
    using enum MoveOrder::Loss;
    if (turn_.operation.kind != Operation::Kind::kMove || order_.loss != kUnstated) return;
    const auto lost = [&](const Place& one) {
      return !check_in_reach(one, turn_.project.name, turn_.view);
    };
    order_.loss = std::ranges::any_of(places, lost) ? kAccepted : kRefused;
  }

  [[nodiscard]] bool in_hand(const Place& place) const { return place.name == memory_.subject; }

  /// A task without data runs on its old host until the new one is up.
  [[nodiscard]] bool arrived(const Place& place) const {
    const auto lingers = [&](const TaskRecord& task) {
      return task.slot == place.slot && task.state == TaskState::kRunning &&
             task.node != order_.to && turn_.view.reaches(task.node);
    };
    // Only the use of its volumes tells where such a service belongs.
    const bool unplaced = place.host.none() && std::ranges::count(order_.brought, place.name) != 0;
    return (place.host == order_.to || unplaced) && place.state == Place::State::kSteady &&
           (place.doubt.empty() || std::ranges::count(order_.brought, place.name) != 0) &&
           (order_.data_only || std::ranges::none_of(turn_.view.tasks, lingers));
  }

  Next bring(const Place& place) {
    switch (memory_.cursor) {
      case kUnasked:
      case kPinging:
        return request(place);
      case kRequesting:
        return requested(place);
      case kTransferring:
        return transfer(place);
      default:
        return arrive(place);
    }
  }

  [[nodiscard]] Next wait_for(const Place& place, const std::string& reason) const {
    if (!turn_.overdue(kArrivalLimit)) return Wait{reason};
    const Subject subject = Subject::of(place.name);
    return Fail{subject.text() + " has not reached " + order_.to_name + " within " +
                span_text(kArrivalLimit) + ". `kith explain " + subject.name + "` shows why"};
  }

  Next request(const Place& place) {
    const bool answers = turn_.answer && *turn_.answer;
    if (place.state == Place::State::kSwitching) return wait_for(place, {});
    if (turn_.stale && place.state == Place::State::kSteady)
      return Fail{turn_.operation.owner_name + " was down for too long"};
    // Only a user who is there accepts a standby's copy in place of the newest data.
    if (const Status known = check_in_reach(place, turn_.project.name, turn_.view);
        !known && (order_.data_only || order_.loss == MoveOrder::Loss::kRefused || turn_.resumed))
      return turn_.resumed ? wait_for(place, known.error().message) : Fail{known.error().message};
    // A host that has just lost its power still counts as up, and a move would wait for its data.
    if (!answers && !place.host.none() && place.host != turn_.view.self && place.doubt.empty()) {
      if (memory_.asked && turn_.since(*memory_.asked) < kPingAgain)
        return wait_for(place, turn_.view.name_of(place.host) + " does not answer");
      memory_.cursor = kPinging;
      return Ping{place.host};
    }
    memory_.cursor = kRequesting;
    return RequestMove{place.slot, order_.to, place.binds, order_.leaves};
  }

  Next requested(const Place& place) {
    if (!turn_.answer || !*turn_.answer)
      return Fail{turn_.answer ? turn_.answer->error().message : "the move got no answer"};
    const Json answer = parse_json(**turn_.answer).value_or(Json());
    const Json& data = field(answer, {"data"});
    memory_.cursor = data.is_object() ? kTransferring : kArriving;
    if (!data.is_object()) return Wait{};
    order_.slot = place.slot.text();
    order_.transfer = dump(data);
    memory_.decisions =
        field(data, {"move"}).is_number_unsigned() ? data["move"].get<uint64_t>() : 0;
    return Wait{};
  }

  /// It has no time limit while it copies.
  Next transfer(const Place& place) {
    using enum Operation::State;
    const TransferDoc* move = turn_.view.last_move(place.slot);
    const std::string slot = Subject::of(place.slot).text();
    if (move == nullptr || move->decisions < memory_.decisions) return wait_for(place, {});
    if (move->decisions > memory_.decisions)
      return Fail{"another `kith move` of " + slot + " has replaced it", kInterrupted};
    const CopySet* set = turn_.view.placement->plan.copy_set_of(place.slot);
    if (set != nullptr && set->transfer && set->transfer->slot == place.slot &&
        set->transfer->decisions == move->decisions) {
      memory_.entered = turn_.view.now.mono;
      if (set->waits.code != ReasonCode::kPrimaryDown) return Wait{};
      return Fail{turn_.view.name_of(move->from) + " is down. The move goes on when it is back. " +
                      turn_.project.subject().move_command(order_.to_name) +
                      " now takes the standby's copy, without the last writes",
                  kInterrupted};
    }
    const std::string refused =
        set != nullptr && set->overtaken && set->overtaken->slot == place.slot
            ? set->overtaken->refused
            : move->refused;
    if (!refused.empty()) return Fail{slot + " was not moved: " + refused};
    if (place.host != order_.to && !place.host.none())
      return turn_.overdue(kHostsAgree) ? Next(Fail{"the move of " + slot + " was cancelled"})
                                        : Wait{};
    if (order_.data_only && move->mode != TransferDoc::Mode::kCarry && move->from != order_.to)
      return Fail{turn_.view.name_of(move->from) +
                      " failed just then, and may have later writes. Run the command again to go "
                      "on without them",
                  kInterrupted};
    memory_.cursor = kArriving;
    return Wait{};
  }

  Next arrive(const Place& place) {
    const bool settled = place.state == Place::State::kSteady &&
                         (place.host == order_.to || (place.host.none() && place.has_data));
    if (settled && std::ranges::count(order_.brought, place.name) == 0)
      order_.brought.push_back(place.name);
    if (!arrived(place))
      return turn_.view.reaches(order_.to) ? wait_for(place, {})
                                           : Fail{order_.to_name + " is down"};
    memory_ = {turn_.view.now.mono};
    return Wait{};
  }

  Turn& turn_;
  MoveOrder& order_;
  Memory& memory_;
};

/// The projects that the move has stopped and handed over, and that its target could not take. That
/// happens if the source shuts down meanwhile. A part that the user has let stay is never closed.
std::vector<std::string> stranded_projects(const Turn& turn, const TransferDoc& move) {
  std::vector<std::string> out;
  for (const PartFate& part : turn.project.set->fates)
    if (const PublishedCopy* source = copies_on(turn.view, move.from).find(part.items.front());
        part.state == PartFate::State::kLeft && source != nullptr &&
        source->copy.role == CopyRole::kClosed && source->copy.rank.decisions >= move.decisions)
      out.insert(out.end(), part.users().begin(), part.users().end());
  return out;
}

}  // namespace

Next advance(const Move& /*step*/, Turn& turn) {
  if (turn.operation.move.to.none()) return Done{};
  return Mover(turn).run();
}

// A move to the primary cancels the one that still copies. What has arrived stays.
Next advance(const CancelMove& /*step*/, Turn& turn) {
  const MoveOrder& order = turn.operation.move;
  if (auto next = retry_edit(turn)) return std::move(*next);
  bool arrived = !order.brought.empty();
  for (const Place& place : places_of(turn.project, turn.view, order.to)) {
    const CopySet* set = turn.view.placement->plan.copy_set_of(place.slot);
    if (place.slot.text() == order.slot && place.host == order.to) arrived = true;
    if (set == nullptr || !set->transfer || set->transfer->to != order.to) continue;
    // Too late, or its host is down and this would promote nothing.
    if (set->phase != CopySet::Phase::kCopying || turn.answer) {
      if (turn.overdue(kHostsAgree))
        return Fail{"its data is still on its way", Operation::State::kInterrupted};
      return Wait{};
    }
    return HandOver{set->transfer->slot, set->primary};
  }
  if (arrived)
    return Fail{"its services that have reached " + order.to_name + " keep running there",
                Operation::State::kInterrupted};
  return Done{};
}

Next advance(const SetHome& /*step*/, Turn& turn) {
  if (auto next = retry_edit(turn)) return std::move(*next);
  std::optional<Protection> setting = turn.project.setting;
  if (!setting) return Fail{"its protection has ended meanwhile", Operation::State::kInterrupted};
  if (std::exchange(setting->home, turn.operation.move.to_name) == turn.operation.move.to_name)
    return Done{};
  if (const TransferDoc* move = turn.project.unit == nullptr || turn.operation.move.slot.empty()
                                    ? nullptr
                                    : turn.view.last_move(turn.project.set->slot()))
    if (const auto stranded = stranded_projects(turn, *move); !stranded.empty()) {
      const std::string from = turn.view.name_of(move->from);
      return Fail{listed(stranded) + " could not follow from " + from +
                      ", so the home was not changed. " +
                      turn.project.subject().move_command(from) + " runs all projects there again",
                  Operation::State::kInterrupted};
    }
  const auto config =
      std::ranges::find(turn.view.configs, protection_config_name(turn.project.name),
                        [](const DataEntry& one) { return one.doc->name; });
  auto labels = config->doc->labels;
  labels[kProtectionLabel] = to_json(*setting);
  return SetConfigLabels{config->doc->id, config->version_index, std::move(labels)};
}

}  // namespace kith::op
