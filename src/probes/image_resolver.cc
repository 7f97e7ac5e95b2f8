#include "probes/image_resolver.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "io/timer.h"
#include "probes/image_lookups.h"

namespace kith {

/// One query, as a chain of stages. The questions of a stage are asked side by side.
class ImageResolver::Resolution {
 public:
  using Occasion = ImageQuery::Occasion;
  using Finished = std::function<void(const Result<ResolvedImage>&)>;

  Resolution(Loop& loop, Cluster& cluster, HubAnswers& hub, ImageQuery query, Finished finished)
      : cluster_(cluster),
        hub_(hub),
        query_(std::move(query)),
        finished_(std::move(finished)),
        lookups_(loop, cluster, query_.name),
        begun_(read_now().mono),
        budget_(loop, [this] { out_of_time(); }),
        later_(loop, [this] { start(); }) {}

  /// `finished` may destroy this, also from inside this call.
  void start() {
    constexpr Duration kEngineAnswers = std::chrono::seconds(10);
    roster_ = cluster_.nodes();
    // An agent that has just started has not heard from Docker yet, and would overlook its images.
    // The view follows the host's record only with the next reconcile pass.
    const auto unheard = [](const NodeEntry& node) {
      return node.self && (!node.info || (node.info->engine.up && !node.view.engine.up));
    };
    if (std::ranges::any_of(roster_, unheard) && read_now().mono - begun_ < kEngineAnswers)
      return later_.start(std::chrono::milliseconds(20));
    for (const NodeEntry& node : roster_)
      if (node.view.liveness == Liveness::kAlive && node.view.engine.up &&
          (!node.self || !cluster_.engine_socket().empty()))
        hosts_.insert(node.self ? hosts_.begin() : hosts_.end(), &node);
    if (hosts_.size() > kMaxHostsAsked) hosts_.resize(kMaxHostsAsked);
    if (!hosts_.empty() && hosts_.front()->self)
      lookups_.inspect(*hosts_.front(), query_.name, into(evidence_.own));
    if (query_.service) ask_about_service(*query_.service);
    then(&Resolution::ask_whether_lost);
  }

 private:
  using Stage = void (Resolution::*)();

  /// Runs `stage` once the questions asked so far are answered.
  void then(Stage stage) {
    next_ = open_ == 0 ? nullptr : stage;
    if (open_ == 0) (this->*stage)();
  }
  void answered() {
    if (--open_ == 0 && next_ != nullptr) then(next_);
  }
  template <class Answer, class Keep>
  std::function<void(Answer)> expect(Keep keep) {
    ++open_;
    return [this, keep](Answer answer) {
      keep(std::move(answer));
      answered();
    };
  }
  ImageLookups::Found into(std::optional<HostImage>& slot) {
    return expect<std::optional<HostImage>>([&slot](std::optional<HostImage> found) {
      if (found) slot = std::move(found);
    });
  }
  [[nodiscard]] const NodeEntry* host(const NodeId& id) const {
    const auto at =
        std::ranges::find(hosts_, id, [](const NodeEntry* one) { return one->view.id; });
    return at == hosts_.end() ? nullptr : *at;
  }
  [[nodiscard]] bool names_digest() const { return query_.name.find('@') != std::string::npos; }

  /// Calls `done` before it returns if the answer is cached.
  void look_up(const std::string& reference, const std::string& auth,
               std::function<void(RegistryAnswer)> done) {
    if (const auto known = hub_.find(reference, auth, read_now().mono);
        query_.cached && known && !superseded(*known))
      return done(*known);
    lookups_.ask_registry(*hosts_.front(), reference, auth,
                          [this, reference, auth, done = std::move(done)](RegistryAnswer answer) {
                            hub_.keep(reference, auth, answer, read_now().mono);
                            done(std::move(answer));
                          });
  }

  /// Whether a deploy, perhaps on another host, has chosen another image since.
  [[nodiscard]] bool superseded(const RegistryAnswer& cached) const {
    const std::optional<ImagePin>& running = evidence_.running;
    return running && running->digest != cached.digest &&
           read_now().wall.ms - running->resolved.ms <=
               cached.age.value_or(Duration{}) / std::chrono::milliseconds(1) + 1;
  }

  void ask_about_service(const ServiceDoc& service) {
    same_tag_ = !names_digest() && ImageName::parse(service.spec.image).tagged() ==
                                       ImageName::parse(query_.name).tagged();
    if (!same_tag_) return;
    std::optional<ImagePin> pin = image_pin_of(service.spec_json);
    if (!pin || pin->pending()) return ask_what_runs(service);
    pin->name = query_.name;
    if (pin->resolved == WallTime{}) pin->resolved = std::max(service.created, service.updated);
    evidence_.has_origin = std::ranges::any_of(
        roster_, [&](const NodeEntry& one) { return one.view.id == pin->node; });
    if (const NodeEntry* origin = host(pin->node))
      lookups_.inspect(*origin, query_.name, into(evidence_.origin));
    evidence_.running = std::move(pin);
  }

  /// For a service without a pin, such as one that kith 0.1.0 created.
  void ask_what_runs(const ServiceDoc& service) {
    for (const TaskRecord& task : cluster_.tasks()) {
      const NodeEntry* node = host(task.node);
      if (task.service_id != service.id || task.generation != service.generation ||
          task.state != TaskState::kRunning || node == nullptr)
        continue;
      const auto keep = [this, since = task.created](const std::optional<HostImage>& found) {
        if (!found) return;
        ImagePin& pin = evidence_.running.emplace(found->pin);
        pin.resolved = since;
        pin.adopted = pin.held = true;
        evidence_.has_origin = !pin.node.none();
        copy_ = found;
        unpinned_ = true;
      };
      return lookups_.image_of_container(*node, task.container_id,
                                         expect<std::optional<HostImage>>(keep));
    }
  }

  void search_hosts(const ImagePin& pin) {
    for (const NodeEntry* node : hosts_)
      for (const std::string& reference : pin.references())
        lookups_.inspect(*node, reference,
                         expect<std::optional<HostImage>>([this, pin](auto found) {
                           if (found && pin.matches(found->info)) copy_ = std::move(found);
                         }));
  }

  /// A forced update may fall back to an older build if the deployed one is lost.
  void ask_whether_lost() {
    // Going on as if this host had no such image could move a database to the registry's version.
    if (query_.occasion == Occasion::kDeploy && !lookups_.own_fault().empty())
      return end(fail(ErrorCode::kUnavailable, "cannot inspect image " + query_.name +
                                                   " on this host: " + lookups_.own_fault()));
    local_ = choose_local(evidence_);
    may_be_lost_ = query_.occasion == Occasion::kForcedUpdate && local_ && local_->built &&
                   evidence_.own && !local_->matches(evidence_.own->info);
    if (may_be_lost_ && local_) search_hosts(*local_);
    then(&Resolution::ask_registry);
  }

  void ask_registry() {
    if (may_be_lost_ && !copy_ && evidence_.own) local_ = evidence_.own->pin;
    const bool creating = query_.occasion == Occasion::kCreate;
    const bool only_local = local_ && !query_.always && (creating || local_->digest.empty());
    if (only_local || hosts_.empty() || !query_.ask_registry) return search_elsewhere();
    if (local_ && local_->built && !query_.always)
      look_up(ImageName::parse(query_.name).repository + "@" + local_->digest, query_.registry_auth,
              expect<RegistryAnswer>([this](const RegistryAnswer& known) {
                if (!known.digest.empty()) local_->built = false;
              }));
    ++open_;
    look_up(query_.name, query_.registry_auth, [this](RegistryAnswer known) {
      registry_ = std::move(known);
      // The other hosts no longer matter.
      if (query_.occasion == Occasion::kCreate && !registry_->digest.empty()) return decide();
      answered();
    });
    if (creating) return search_elsewhere();
    then(&Resolution::search_elsewhere);
  }

  void search_elsewhere() {
    if (query_.occasion == Occasion::kCreate)
      budget_.start(begun_ + kCreateBudget - read_now().mono);
    const bool unanswered = !registry_ || registry_->digest.empty();
    if (!local_ && unanswered && !query_.always && !names_digest())
      for (const NodeEntry* node : hosts_)
        lookups_.find_any(*node, expect<std::optional<HostImage>>([this](auto found) {
          if (found && (!elsewhere_ || found->info.created > elsewhere_->info.created))
            elsewhere_ = std::move(found);
        }));
    if (registry_ && unanswered && !registry_->silent && query_.login != query_.registry_auth &&
        !query_.login.empty())
      look_up(query_.name, query_.login, expect<RegistryAnswer>([this](RegistryAnswer known) {
                answered_login(std::move(known));
              }));
    then(&Resolution::decide);
  }

  /// Hosts cannot pull that digest, so it counts only if they can copy the image from this one.
  void answered_login(RegistryAnswer known) {
    if (known.digest.empty()) return;
    if (!evidence_.own || !pin_to_digest(query_.name, known.digest).matches(evidence_.own->info)) {
      known.digest.clear();
      known.error = registry_ ? registry_->error : "";
    }
    known.needs_login = true;
    registry_ = std::move(known);
  }

  /// A copy that some host once pulled may be months old, so the registry still has to be heard.
  void out_of_time() {
    if (!registry_ && elsewhere_ && !elsewhere_->pin.digest.empty()) elsewhere_.reset();
    decide();
  }

  void decide() {
    const bool answered = registry_ && !registry_->digest.empty();
    if (!local_ && !answered && elsewhere_) local_ = elsewhere_->pin;
    if (local_ && query_.occasion == Occasion::kCreate && !query_.always)
      pin_ = *local_;
    else
      pin_ = choose_with_registry(query_.name, evidence_.running, evidence_.own, local_,
                                  registry_.value_or(RegistryAnswer{}), query_.always);
    if (pin_.node.none() && !pin_.adopted) pin_.held = false;  // there is no tag to follow instead
    if (names_digest()) pin_ = pin_to_digest(query_.name, ImageName::parse(query_.name).digest);
    if (query_.occasion != Occasion::kDeploy || pin_.pending() || known_copy() != nullptr)
      return finish();
    search_hosts(pin_);
    then(&Resolution::finish);
  }

  [[nodiscard]] const HostImage* known_copy() const {
    for (const auto* one : {&evidence_.own, &evidence_.origin, &elsewhere_, &copy_})
      if (*one && pin_.matches((*one)->info)) return &**one;
    return nullptr;
  }

  void finish() {
    ResolvedImage out{pin_, evidence_.running, registry_, {}, unpinned_};
    if (const HostImage* copy = known_copy()) out.volumes = copy->info.volumes;
    out.pull_first = registry_ && registry_->needs_login && registry_->digest.empty() &&
                     (query_.always || (!local_ && known_copy() == nullptr));
    if (out.before && !out.moved()) {  // the task template must stay as it is
      pin_.key = out.before->key;
      pin_.adopted = out.before->adopted;
      pin_.resolved = out.before->resolved;
    } else {
      pin_.resolved = read_now().wall;
    }
    out.pin = pin_;
    // Nothing says which image an older service's containers have. It is not restarted on a guess.
    const bool unknown = same_tag_ && !out.before && !image_pin_of(query_.service->spec_json) &&
                         !is_job(query_.service->spec) &&
                         query_.occasion != Occasion::kForcedUpdate;
    if (unknown || names_digest()) out.pin.reset();
    end(std::move(out));
  }

  void end(const Result<ResolvedImage>& outcome) {
    const Finished finished = std::move(finished_);
    finished(outcome);
  }

  Cluster& cluster_;
  HubAnswers& hub_;
  ImageQuery query_;
  Finished finished_;
  ImageLookups lookups_;
  Instant begun_;
  Timer budget_;
  Timer later_;
  std::vector<NodeEntry> roster_;
  std::vector<const NodeEntry*> hosts_;  ///< whose engines can be asked; this one first
  size_t open_ = 0;                      ///< unanswered questions
  Stage next_ = nullptr;

  bool same_tag_ = false;
  bool unpinned_ = false;
  bool may_be_lost_ = false;
  LocalEvidence evidence_;
  std::optional<ImagePin> local_;
  std::optional<RegistryAnswer> registry_;
  std::optional<HostImage> elsewhere_;  ///< the newest that any host has under the tag
  std::optional<HostImage> copy_;       ///< of the running or the chosen image
  ImagePin pin_;
};

ImageResolver::ImageResolver(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}

ImageResolver::~ImageResolver() = default;

void ImageResolver::resolve(ImageQuery query, Done done) {
  if (resolutions_.size() >= kMaxResolutions)
    return done(fail(ErrorCode::kUnavailable, "too many images are being resolved; try again"));
  const auto at = resolutions_.emplace(resolutions_.end());
  *at = std::make_unique<Resolution>(
      loop_, cluster_, hub_, std::move(query),
      [this, at, done = std::move(done)](const Result<ResolvedImage>& resolved) {
        resolutions_.erase(at);
        done(resolved);
      });
  (*at)->start();
}

}  // namespace kith
