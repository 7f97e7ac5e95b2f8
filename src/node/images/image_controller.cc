#include "node/images/image_controller.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"
#include "engine/plan.h"
#include "engine/rollout.h"
#include "failover/unit_moves.h"
#include "node/edits/drafts.h"
#include "node/edits/edit_queue.h"
#include "node/engine_state.h"
#include "node/self_record.h"
#include "node/store/failover_input.h"
#include "node/store/replica.h"
#include "node/store/work.h"
#include "placement/wishes.h"
#include "snapshots/setting.h"
#include "state/in_place.h"
#include "state/unit_service.h"

namespace kith {
namespace {

constexpr Duration kBetweenPlanSteps = std::chrono::milliseconds(5);

bool runs_current_version(const TaskRecord& task, const ServiceDoc& service) {
  return task.service_id == service.id && task.generation == service.generation &&
         task.state == TaskState::kRunning && present(task);
}

/// A migration may end, or fail, before it counts as running.
bool has_run_current_version(const TaskRecord& task, const ServiceDoc& service) {
  return task.service_id == service.id && task.generation == service.generation &&
         task.state >= TaskState::kStarting && !task.container_id.empty();
}

/// Neither is the image known to be here, nor has a fetch failed since its move began.
bool is_outstanding(const auto& attempts, const std::string& key) {
  const auto at = attempts.find(key);
  return at == attempts.end() || (!at->second.present && at->second.not_before == Instant::min());
}

}  // namespace

ImageController::ImageController(Context& ctx) : ctx_(ctx) {
  for (const auto& [name, service] : ctx.catalog.services()) read_service(name, ctx.now.mono);
  read_snapshot_setting(ctx.now.mono);
  list_by(ctx.now.mono);
}

bool ImageController::active() const {
  return ctx_.engine.up() && ctx_.life.synced && ctx_.life.booted && !ctx_.life.leaving;
}

bool ImageController::may_remove() const {
  // An unreadable service may need any image.
  return ctx_.setup.images.cleanup && ctx_.store.compatibility().unreadable_services().empty() &&
         std::ranges::none_of(ctx_.work.storage().copy_sets, [&](const CopySet& set) {
           // The copy of a unit that is behind may need the images that an update has replaced.
           return lags_behind_unit(set, ctx_.self());
         });
}

uint64_t ImageController::room() const {
  const uint64_t limit = ctx_.setup.images.standby_bytes;
  return limit - std::min(limit, stock_.unused_bytes());
}

// --- What is needed ------------------------------------------------------------------------------

void ImageController::document_changed(const std::string& key, const ServiceDoc*, Now now) {
  const std::string prefix = service_key({});
  if (key.starts_with(prefix)) read_service(key.substr(prefix.size()), now.mono);
  if (key.starts_with(data_key(DataKind::kSecret, kSnapshotSecretPrefix)))
    read_snapshot_setting(now.mono);
}

void ImageController::read_snapshot_setting(Instant now) {
  std::map<uint64_t, const DataDoc*> secrets;
  for (const auto& [key, doc] : ctx_.catalog.data())
    if (const auto number = snapshot_secret_number(doc->name);
        number && doc->kind == DataKind::kSecret)
      secrets[*number] = doc.get();
  std::optional<ImagePin> pin;
  if (!secrets.empty())
    if (const auto setting = snapshot_setting_in(*secrets.rbegin()->second);
        setting && !setting->repository.image.pending())
      pin = setting->repository.image;
  if (std::exchange(restic_, pin) == pin) return;
  plan_outdated_ = true;
  list_by(now + kSettle);
}

std::vector<std::string> ImageController::unit_entries(const std::string& service) const {
  std::vector<std::string> out;
  const std::string prefix = service + "/";
  for (auto at = services_.lower_bound(prefix);
       at != services_.end() && at->first.starts_with(prefix); ++at)
    out.push_back(at->first);
  return out;
}

bool ImageController::unit_needs(const std::string& key) const {
  return std::ranges::any_of(services_,
                             [&](const auto& one) { return one.first.ends_with("/" + key); });
}

void ImageController::read_unit(const std::string& service, Instant now) {
  ImagesByService before;
  for (const std::string& entry : unit_entries(service)) before.insert(services_.extract(entry));
  ImagesByService current;
  if (const auto needs = ctx_.catalog.storage_needs().find(service);
      needs != ctx_.catalog.storage_needs().end())
    for (const auto& [name, project] : unit_or_empty(needs->second->copies).projects)
      for (const UnitImage& image : project.images)
        current[service + "/" + image.key].current = ImageRequest{image.pin()};
  // The rounds of a project wait for its new image.
  if (current != before) {
    plan_outdated_ = true;
    plan_at_ = now;
  }
  services_.merge(current);
}

void ImageController::read_service(const std::string& name, Instant now) {
  read_unit(name, now);
  const auto service = ctx_.catalog.services().find(name);
  const bool exists = service != ctx_.catalog.services().end();
  ServiceImages pins;
  if (exists)
    pins = {image_request_of(service->second->spec_json),
            image_pin_of(service->second->previous_json)};
  const auto known = services_.extract(name);
  const ServiceImages before = known ? known.mapped() : ServiceImages{};
  if (pins != ServiceImages{}) services_[name] = pins;
  if (pins == before) return;
  pinned_containers_.erase(name);
  if (exists && before.current) stock_.replaced(before.current->pin);
  // A mere stop ends the previous version too, and the restore that follows may need its image.
  if (exists && before.previous && pins.current != before.current)
    stock_.replaced(*before.previous);
  plan_outdated_ = true;
  list_by(now + kSettle);
}

void ImageController::host_event(HostEvent& event, Now now) {
  if (!std::holds_alternative<EngineUp>(event)) return;
  for (auto& [key, attempt] : attempts_) attempt = {};
  list_by(now.mono);
}

void ImageController::follow_moves(Instant now) {
  std::set<std::string> keys;
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    for (const SlotKey& member : set.members)
      if (const auto known = services_.find(member.service);
          set.transfer && set.transfer->to == ctx_.self() && known != services_.end() &&
          known->second.current && !known->second.current->pin.pending())
        keys.insert(known->second.current->pin.key);
  if (std::exchange(arriving_, keys) == keys) return;
  for (auto& [key, attempt] : attempts_)
    if (keys.contains(key)) attempt.not_before = Instant::min();
  plan_.reset();
  plan_at_ = now;
  list_by(now);
  if (present() != described_) ctx_.self_record.publish(ctx_.now);
}

void ImageController::reconcile(Now now) {
  follow_moves(now.mono);
  const bool moved = std::exchange(planned_changes_, ctx_.work.changes()) != ctx_.work.changes();
  if (moved && !services_.empty()) plan_outdated_ = true;
  if (plan_outdated_ && ctx_.setup.images.standby_bytes != 0)
    plan_at_ = std::min(plan_at_, now.mono + kSettle);
  if (!pinning_ && find_unpinned()) list_by(std::max(now.mono, pin_not_before_));
}

bool ImageController::runs_somewhere(const ServiceDoc& service) const {
  if (is_scheduled(service.spec)) return true;  // its first run should not need the registry
  const auto targets = ctx_.work.assignment().services.find(service.name);
  if (targets == ctx_.work.assignment().services.end()) return false;
  for (const SlotTarget& slot : targets->second.slots)
    for (const TaskIndex::Entry& task : ctx_.catalog.tasks_by_slot()->of(slot.slot))
      if (task.record->service_id == service.id && task.record->generation == service.generation &&
          task.record->state >= TaskState::kStarting && task.record->state <= TaskState::kComplete)
        return true;
  return false;
}

void ImageController::plan(Instant now) {
  if (!plan_) {
    std::map<std::string, ImagePin> pins;
    for (const auto& [name, service] : services_)
      if (service.current && !service.current->pin.pending() &&
          ctx_.catalog.services().contains(name))
        pins[name] = service.current->pin;
    plan_.emplace(ctx_.work.nodes(), ctx_.work.assignment(), std::move(pins));
    plan_outdated_ = false;
  } else {
    const FailoverInput input = failover_input(ctx_);
    HostLoss loss(input);
    plan_->add_loss(loss);
  }
  plan_at_ = now + kBetweenPlanSteps;
  if (!plan_->done()) return;
  std::set<std::string> services = plan_->services_of(ctx_.self());
  for (const CopySet& set : ctx_.work.storage().copy_sets)
    if (set.record.standbys.contains(ctx_.self()) || set.primary == ctx_.self() ||
        (set.transfer && set.transfer->to == ctx_.self()))
      for (const SlotKey& member : set.members) {
        services.insert(member.service);
        std::ranges::move(unit_entries(member.service), std::inserter(services, services.end()));
      }
  // Some tasks return to a preferred host only once it has their image.
  if (const auto self = find_node(ctx_.work.view(), ctx_.self()))
    for (const auto& [name, service] : ctx_.catalog.services())
      if (!service->spec.prefer.empty() && is_preferred(service->spec, ctx_.work.nodes()[*self]))
        services.insert(name);
  want(services, now);
  plan_.reset();
  plan_at_ = plan_outdated_ ? now + kSettle : kNever;
}

void ImageController::want(const std::set<std::string>& services, Instant now) {
  const auto rank = [this](const ImagePin& pin) {
    return std::pair(!arriving_.contains(pin.key), !pin.built);
  };
  std::vector<ImageRequest> wanted;
  std::map<std::string, Attempt> attempts;
  for (const std::string& name : services) {
    const auto known = services_.find(name);
    if (known == services_.end()) continue;
    const std::optional<ImageRequest>& request = known->second.current;
    if (!request || request->pin.pending()) continue;
    const ImagePin& pin = request->pin;
    const bool arrives = arriving_.contains(pin.key);
    if (!arrives && ctx_.setup.images.standby_bytes == 0 && !unit_needs(pin.key)) continue;
    // The host that needs it now has the uplink first, and shows that the image can be pulled.
    if (!arrives && !pin.built && !attempts_.contains(pin.key) &&
        !runs_somewhere(*ctx_.catalog.services().at(name)))
      continue;
    if (attempts.try_emplace(pin.key, attempts_[pin.key]).second)
      wanted.insert(std::ranges::partition_point(
                        wanted, [&](const auto& one) { return rank(one.pin) <= rank(pin); }),
                    {pin, request->registry_auth});
  }
  const EngineInfo& engine = ctx_.engine.facts().info;
  if (restic_ && restic_->applies_to(platform_text(engine.os, engine.architecture)) &&
      attempts.try_emplace(restic_->key, attempts_[restic_->key]).second)
    wanted.push_back({*restic_});
  attempts_ = std::move(attempts);
  // A move must not wait behind the fetch of another image.
  const auto is_urgent = [&](const std::string& key) {
    return arriving_.contains(key) && is_outstanding(attempts_, key);
  };
  if (std::exchange(wanted_, wanted) != wanted) list_by(now);
  const auto* fetch = under_way_ ? std::get_if<FetchImage>(&*under_way_) : nullptr;
  if (fetch == nullptr) return;
  const std::string& key = fetch->request.pin.key;
  if (attempts_.contains(key) && (is_urgent(key) || std::ranges::none_of(arriving_, is_urgent)))
    return;
  ctx_.out.images.emplace_back(CancelFetch{});
  under_way_.reset();
  list_by(now);
}

/// The host of the first running slot writes a pending pin, and that of the newest task the pin of
/// a service that always pulls. It waits for the end of an update, because its edit would override
/// a rollback.
std::optional<ImageController::Unpinned> ImageController::find_unpinned() const {
  for (const auto& [name, pins] : services_) {
    if (!pins.current || !ctx_.catalog.services().contains(name)) continue;
    const bool pending = pins.current->pin.pending();
    if (!pending && !pins.current->always) continue;
    const ServiceDoc& service = *ctx_.catalog.services().at(name);
    const auto targets = ctx_.work.assignment().services.find(name);
    if (is_job(service.spec) || targets == ctx_.work.assignment().services.end() ||
        !rollout_over(service, ctx_.catalog.rollout_of(service), {}))
      continue;
    const TaskRecord* chosen = nullptr;
    for (const SlotTarget& slot : targets->second.slots)
      for (const TaskIndex::Entry& task : ctx_.catalog.tasks_by_slot()->of(slot.slot))
        if (pending ? chosen == nullptr && task.record->node == slot.target &&
                          runs_current_version(*task.record, service)
                    : has_run_current_version(*task.record, service) &&
                          (chosen == nullptr || chosen->created < task.record->created))
          chosen = task.record.get();
    const auto known = pinned_containers_.find(name);
    if (chosen != nullptr && chosen->node == ctx_.self() &&
        (known == pinned_containers_.end() || known->second != chosen->container_id))
      return Unpinned{name, service.generation, chosen->container_id,
                      chosen->state > TaskState::kRunning};
  }
  return std::nullopt;
}

// --- Commands ------------------------------------------------------------------------------------

void ImageController::advance(Now now) {
  if (!active()) return;
  if (now.mono >= plan_at_) plan(now.mono);
  if (under_way_ || now.mono < list_at_) return;
  list_at_ = kNever;
  send(ListImages{});
}

Instant ImageController::next_deadline() const {
  if (!active()) return kNever;
  return std::min(plan_at_, under_way_ ? kNever : list_at_);
}

void ImageController::send(ImageCommand command) {
  under_way_ = command;
  sent_at_ = ctx_.now.mono;
  ctx_.out.images.push_back(std::move(command));
}

/// Takes the next step on the basis of the last list, or sets the time of the next list.
void ImageController::act(Instant now) {
  if (!active()) return list_by(now);
  if (const auto unpinned = pinning_ ? std::nullopt : find_unpinned()) {
    if (now >= pin_not_before_) {
      pinning_ = unpinned;
      return send(IdentifyImage{unpinned->container_id});
    }
    list_by(pin_not_before_);
  }
  if (may_remove()) {
    if (std::string tag = stock_.expired(now); !tag.empty()) return send(RemoveImage{tag});
    list_by(stock_.next_expiry(now));
  }
  fetch_next(now);
}

void ImageController::fetch_next(Instant now) {
  for (const ImageRequest& request : wanted_) {
    const Attempt& attempt = attempts_.at(request.pin.key);
    if (attempt.present) continue;
    if (now < attempt.not_before) {
      list_by(attempt.not_before);
      continue;
    }
    const uint64_t size = attempt.over_limit ? std::max<uint64_t>(*attempt.over_limit, 1) : 0;
    // Without its images a unit is not copied and a move waits, so only the disk limits them.
    if (unit_needs(request.pin.key) || arriving_.contains(request.pin.key))
      return send(FetchImage{request, UINT64_MAX});
    if (size <= room()) return send(FetchImage{request, room()});
    const uint64_t excess = stock_.unused_bytes() + size - ctx_.setup.images.standby_bytes;
    if (std::string tag = stock_.evictable(excess, wanted_, now); !tag.empty() && may_remove())
      return send(RemoveImage{tag});
  }
}

// --- Answers -------------------------------------------------------------------------------------

void ImageController::handle(const ImageEvent& event, Now now) {
  std::visit([&](const auto& one) { on(one, now); }, event);
  if (present() != described_) ctx_.self_record.publish(now);
}

std::vector<uint64_t> ImageController::present() const {
  std::vector<uint64_t> out;
  for (const auto& [key, attempt] : attempts_)
    if (attempt.present && out.size() < kMaxImagesListed) out.push_back(image_mark(key));
  for (const std::string& key : arriving_)
    if (active() && is_outstanding(attempts_, key) && out.size() < kMaxImagesListed)
      out.push_back(image_mark(key_under_way(key)));
  std::ranges::sort(out);
  return out;
}

void ImageController::describe_failover(FailoverInput& input) const {
  input.has_image = [this](const std::string& service, const NodeId& host) {
    const auto has = [&](const std::string& entry) {
      const auto pins = services_.find(entry);
      return pins != services_.end() && pins->second.current &&
             lists_image(ctx_.catalog.info(host), pins->second.current->pin.key);
    };
    const CopySet* set = ctx_.work.storage().copy_set_of({service, 1, {}});
    if (set == nullptr || !set->policy.unit) return has(service);
    // With fates, the verdict of each project asks for its own images.
    return set->has_fates() || std::ranges::all_of(unit_entries(service), has);
  };
}

std::string ImageController::blocks_copy(const CopySet& set, const PartFate* part) const {
  const auto* fetch = under_way_ ? std::get_if<FetchImage>(&*under_way_) : nullptr;
  const bool transfers = fetch != nullptr && ctx_.now.mono - sent_at_ >= kQuickFetch;
  if (part == nullptr && set.has_fates()) return {};
  for (const auto& [name, project] : unit_or_empty(set.policy).projects)
    for (const UnitImage& image : project.images)
      if (const auto attempt = attempts_.find(image.key);
          (part == nullptr || part->projects.contains(name)) && attempt != attempts_.end() &&
          attempt->second.failures >= kFailuresBeforeWarning &&
          !(transfers && fetch->request.pin.key == image.key))
        return "cannot fetch image " + image.name + " of " + name + ": " + attempt->second.error;
  return {};
}

void ImageController::describe(NodeInfo& info) {
  info.images = described_ = present();
}

void ImageController::on(const ImageList& list, Now now) {
  under_way_.reset();
  if (!list.images) return list_by(now.mono + kFirstRetry);
  ImagesByService needed = services_;
  if (restic_) needed[""].current = ImageRequest{*restic_};  // under a name that no service has
  stock_.listed(*list.images, needed, now.mono);
  act(now.mono);
}

void ImageController::on(const ImageFetched& fetched, Now now) {
  const auto* command = under_way_ ? std::get_if<FetchImage>(&*under_way_) : nullptr;
  if (command == nullptr) return;  // it crossed its CancelFetch
  const ImagePin pin = command->request.pin;
  under_way_.reset();
  const auto tell = [&](const char* action, const std::string& text) {
    ctx_.events.note("image", action, pin.key, pin.name, text, now, {{"node", ctx_.setup.name}});
  };
  Attempt& attempt = attempts_.at(pin.key);
  const uint32_t failures = std::exchange(attempt, {}).failures;
  switch (fetched.outcome) {
    case ImageFetched::Outcome::kPresent:
      attempt.present = true;
      return fetch_next(now.mono);
    case ImageFetched::Outcome::kFetched:
      attempt.present = true;
      tell("fetch", "image " + pin.name + " is ready on " + ctx_.setup.name);
      break;
    case ImageFetched::Outcome::kOverLimit:
      attempt.over_limit = fetched.size;
      break;
    case ImageFetched::Outcome::kFailed: {
      const Duration longest = unit_needs(pin.key) && now.mono - sent_at_ < kQuickFetch
                                   ? kLongestUnitRetry
                                   : kLongestRetry;
      attempt.failures = failures + 1;
      attempt.error = fetched.error;
      attempt.not_before =
          now.mono + std::min<Duration>(kFirstRetry * (1U << std::min(failures, 8U)), longest);
      // Frequent retries would crowd out other events.
      if (failures < kFailuresBeforeWarning || failures % (kLongestRetry / longest) == 0)
        tell("fetch failed",
             "cannot fetch image " + pin.name + " to " + ctx_.setup.name + ": " + fetched.error);
      break;
    }
  }
  list_by(now.mono);
}

void ImageController::on(const ImageRemoved& removal, Now now) {
  const auto* command = under_way_ ? std::get_if<RemoveImage>(&*under_way_) : nullptr;
  if (command == nullptr) return;
  if (removal.removed)
    ctx_.events.note("image", "remove", key_of_fetched_tag(command->tag), command->tag,
                     "image " + command->tag + " removed from " + ctx_.setup.name, now,
                     {{"node", ctx_.setup.name}});
  else
    stock_.refused(command->tag, now.mono);
  under_way_.reset();
  list_by(now.mono);
}

void ImageController::on(const ContainerImage& answer, Now now) {
  under_way_.reset();
  list_by(now.mono);
  pin_not_before_ = now.mono + kFirstRetry;
  const std::optional<Unpinned> task = std::exchange(pinning_, std::nullopt);
  const auto service =
      task ? ctx_.catalog.services().find(task->service) : ctx_.catalog.services().end();
  if (!task || service == ctx_.catalog.services().end()) return;
  const auto before = image_pin_of(service->second->spec_json);
  if (answer.image ? before && before->matches(*answer.image) : task->has_ended) {
    pinned_containers_[task->service] = task->container_id;
    pin_not_before_ = Instant::min();
    return;
  }
  if (!answer.image) return;
  const EngineInfo& engine = ctx_.engine.facts().info;
  ImagePin pin = pin_to_image(service->second->spec.image, *answer.image, ctx_.self(),
                              platform_text(engine.os, engine.architecture));
  pin.resolved = now.wall;
  const auto written = [this](bool stored) {
    pinning_.reset();
    if (stored) pin_not_before_ = Instant::min();
    list_by(pin_not_before_);
  };
  if (ctx_.edits.submit(PinImage{task->service, task->generation, std::move(pin)}, written) != 0)
    pinning_ = task;
}

void ImageController::on(const ImagesChanged& change, Now now) {
  if (change.what == ImagesChanged::What::kContainerRemoved && !stock_.any_used() &&
      services_.empty())
    return;
  for (auto& [key, attempt] : attempts_) {
    if (change.what == ImagesChanged::What::kImageRemoved) attempt.present = false;
    if (change.what == ImagesChanged::What::kTagAdded) attempt.over_limit.reset();
  }
  list_by(now.mono + kSettle);
}

void ImageController::report(StatusReport& report) const {
  for (const ImageRequest& request : wanted_) {
    const Attempt& attempt = attempts_.at(request.pin.key);
    const std::string what = "image " + request.pin.name + " is not ready for " +
                             (request.pin == restic_ ? "snapshots on" : "a failover to") +
                             " this host";
    if (attempt.failures >= kFailuresBeforeWarning)
      report.warn_here("image_unavailable", request.pin.name,
                       what + ": it cannot be fetched. `kith events` shows why");
    else if (attempt.over_limit)
      report.notes.push_back(what + ": it does not fit into images.standby_mb (" +
                             std::to_string(ctx_.setup.images.standby_bytes >> 20) +
                             "). Raise that limit");
  }
}

}  // namespace kith
