#include "protected_host/docker/rehearsal.h"

#include <unistd.h>

#include <algorithm>

#include "base/json.h"
#include "copier/places.h"
#include "copier/tree/files.h"
#include "io/http.h"
#include "io/in_parallel.h"
#include "protected_host/docker/marks.h"

namespace kith::protected_host {
namespace {

/// Few, so that Docker has time for this host's own work.
constexpr size_t kTrialsAtOnce = 4;
constexpr size_t kEmptyTar = 1024;
/// Engine::ask begins with this what Docker itself has said.
constexpr std::string_view kDockerSays = "Docker: ";

}  // namespace

Status Rehearsal::make(const Trial& trial) const {
  const std::string name = kRehearsalName + ("-" + std::to_string(copier::random_number()));
  const bool container = trial.kind == Trial::Kind::kContainer;
  Json request = Json::parse(trial.request, nullptr, false);
  if (!container) request["Name"] = name;
  const auto made = engine_.ask(
      "POST", container ? "/containers/create?name=" + name : "/networks/create", dump(request));
  if (!made) return fail(made.error());
  const std::string id = text_at(Json::parse(*made, nullptr, false), "Id");
  (void)engine_.ask("DELETE", container ? "/containers/" + name + "?v=1" : "/networks/" + id);
  return {};
}

TrialAnswers Rehearsal::attempt(const std::set<Trial>& trials,
                                const std::atomic<bool>& yields) const {
  const std::vector<Trial> all(trials.begin(), trials.end());
  // They sort first, and are made one after the other, because they have the same subnet.
  const auto networks =
      static_cast<size_t>(std::ranges::count(all, Trial::Kind::kNetwork, &Trial::kind));
  std::vector<Status> ends(all.size(), fail("it was not made"));
  Result<std::string> image = std::string();
  if (networks < all.size() && !yields)
    image = engine_.ask("POST", std::string("/images/create?fromSrc=-&repo=") + kRehearsalName,
                        std::string(kEmptyTar, '\0'));
  const auto make_all = [&](size_t job) {
    for (size_t i = job == 0 ? 0 : networks + job - 1; i < networks + job && !yields; ++i)
      ends[i] = job == 0 || image ? make(all[i]) : fail(image.error());
  };
  in_parallel(1 + all.size() - networks, make_all, kTrialsAtOnce);
  TrialAnswers out;
  for (size_t i = 0; i < all.size(); ++i)
    if (ends[i])
      out[all[i]] = {};
    else if (const std::string& said = ends[i].error().message; said.starts_with(kDockerSays))
      out[all[i]] = said == kDockerSays ? "no reason given" : said.substr(kDockerSays.size());
  return out;
}

TrialAnswers Rehearsal::perform(const std::set<Trial>& trials,
                                const std::atomic<bool>& yields) const {
  if (yields) return {};
  const bool earlier = has_remains();
  if (earlier) clean_up(false);
  // With a full data_dir, an answer matters more than the remains of a kill.
  (void)copier::replace_file(notice_, "");
  TrialAnswers out = attempt(trials, yields);
  // A prune may have taken the image away meanwhile.
  std::set<Trial> refused;
  for (const auto& [trial, refusal] : out)
    if (!refusal.empty()) refused.insert(trial);
  for (const Trial& trial : refused) out.erase(trial);
  if (!refused.empty()) clean_up(false);
  out.merge(attempt(refused, yields));
  clean_up(!earlier && (yields || out.size() == trials.size()));
  return out;
}

bool Rehearsal::has_remains() const {
  return is_there(notice_);
}

void Rehearsal::clean_up(bool finally) const {
  bool clean = true;
  const auto remove = [&](const std::string& target) {
    const auto gone = engine_.ask("DELETE", target);
    clean = clean && (gone || gone.error().code == ErrorCode::kNotFound);
  };
  const auto remove_all = [&](const std::string& list, const std::string& kind, const char* how) {
    const auto body = engine_.ask(
        "GET",
        list + "filters=" + percent_encode(dump({{"label", Json::array({kRehearsalLabel})}})));
    clean = clean && body;
    if (const Json found = Json::parse(body.value_or(""), nullptr, false); found.is_array())
      for (const Json& one : found) remove(kind + text_at(one, "Id") + how);
  };
  remove_all("/containers/json?all=1&", "/containers/", "?v=1");
  remove_all("/networks?", "/networks/", "");
  remove(std::string("/images/") + kRehearsalName);
  if (clean && finally) (void)unlink(notice_.c_str());
}

}  // namespace kith::protected_host
