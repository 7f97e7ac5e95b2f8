#include "api/images/updates_api.h"

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/exchange.h"
#include "api/registry_auth.h"
#include "base/json.h"
#include "probes/cluster_view.h"
#include "probes/tag_check.h"

namespace kith {
namespace {

constexpr size_t kMaxLoginsBytes = size_t{1} << 20;
constexpr size_t kTagsAtOnce = 8;
/// Less than a day, so that the next run of a daily schedule asks again.
constexpr Duration kDailyAnswerLasts = std::chrono::hours(22);

Result<std::vector<ImageUse>> uses_asked_for(const ExchangePtr& exchange, Cluster& cluster) {
  std::vector<std::string> names;
  for (const auto& [key, value] : exchange->request().query)
    if (key == "name") names.push_back(value);
  return images_in_use(cluster_view(cluster), names);
}

void send_uses(const ExchangePtr& exchange, const std::vector<ImageUse>& uses) {
  JsonList out;
  for (const ImageUse& use : uses)
    out.add({{"project", use.project},
             {"service", use.service},
             {"image", use.image},
             {"state", to_string(use.verdict.state)},
             {"error", use.verdict.error}});
  exchange->send_json(200, out.finish());
}

/// By image name.
Answer<std::map<std::string, std::string>> logins_in(std::string_view body) {
  const auto posted = parse_json(body.empty() ? "{}" : body);
  if (!posted || !posted->is_object())
    return refuse(400, "the body must be a JSON object with the X-Registry-Auth of each image");
  std::map<std::string, std::string> out;
  for (const auto& one : posted->items()) {
    const auto login = registry_auth_in(text_of(&one.value()));
    if (!login) return tl::unexpected(login.error());
    out[one.key()] = *login;
  }
  return out;
}

}  // namespace

/// One request. It checks a few tags at a time.
class UpdatesApi::Check {
 public:
  using Done = std::function<void(const std::vector<ImageUse>&)>;

  TagCheck::Answers answers;

  Check(Loop& loop, Cluster& cluster, std::vector<ImageUse> uses,
        std::map<std::string, std::string> logins, Done done)
      : loop_(loop),
        cluster_(cluster),
        hosts_(docker_hosts(cluster)),
        uses_(std::move(uses)),
        logins_(std::move(logins)),
        done_(std::move(done)) {
    for (ImageUse& use : uses_) {
      if (use.verdict.state != UpdateState::kUnchecked) continue;
      if (hosts_.empty())
        use.verdict = {UpdateState::kUnknown, "Docker runs on no host"};
      else
        waiting_[ImageName::parse(use.image).tagged()].push_back(&use);
    }
  }

  /// `done` may destroy this, also from inside this call.
  void advance() {
    while (!waiting_.empty() && running_.size() < kTagsAtOnce) {
      auto next = waiting_.extract(waiting_.begin());
      const std::string login = logins_[next.mapped().front()->image];
      running_.try_emplace(next.key(), loop_, cluster_, hosts_, std::move(next.mapped()), login,
                           answers, [this, tag = next.key()] {
                             running_.erase(tag);
                             advance();
                           });
    }
    if (running_.empty()) std::exchange(done_, {})(uses_);
  }

 private:
  Loop& loop_;
  Cluster& cluster_;
  std::vector<NodeEntry> hosts_;
  std::vector<ImageUse> uses_;
  std::map<std::string, std::string> logins_;
  Done done_;
  std::map<std::string, std::vector<ImageUse*>> waiting_;  ///< by tag
  std::map<std::string, TagCheck> running_;
};

UpdatesApi::UpdatesApi(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}

UpdatesApi::~UpdatesApi() = default;

void UpdatesApi::handle(const ExchangePtr& exchange) {
  const auto answer = [this, exchange](const Bytes& body) {
    auto uses = uses_asked_for(exchange, cluster_);
    if (!uses) return refuse_with(exchange, uses.error());
    if (exchange->request().method == "GET") return send_uses(exchange, *uses);
    auto logins = logins_in(as_text(body));
    if (!logins) return refuse_with(exchange, logins.error());
    if (checks_.size() >= kMaxChecks)
      return exchange->send_error(503, "too many checks for updates are under way. Try again");
    const auto at = checks_.emplace(checks_.end());
    const bool daily = query_of(exchange, "daily") == "1";
    const auto done = [this, at, exchange, daily](const std::vector<ImageUse>& checked) {
      for (const auto& [reference, known] : (*at)->answers)
        if (daily && !known.digest.empty()) daily_.try_emplace(reference, read_now().mono, known);
      send_uses(exchange, checked);
      checks_.erase(at);
    };
    *at = std::make_unique<Check>(loop_, cluster_, std::move(*uses), std::move(*logins), done);
    std::erase_if(daily_, [](const auto& one) {
      return read_now().mono > one.second.first + kDailyAnswerLasts;
    });
    for (const auto& [reference, known] : daily_)
      if (daily) (*at)->answers[reference] = known.second;
    (*at)->advance();
  };
  exchange->collect(kMaxLoginsBytes, guard_(answer));
}

}  // namespace kith
