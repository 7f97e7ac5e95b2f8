#include "probes/hub_answers.h"

#include "base/hash.h"

namespace kith {
namespace {

bool on_docker_hub(const std::string& reference) {
  const std::string repository = ImageName::parse(reference).repository;
  const std::string first = repository.substr(0, repository.find('/'));
  return first == repository ||
         (first.find_first_of(".:") == std::string::npos && first != "localhost");
}

}  // namespace

void HubAnswers::keep(const std::string& reference, const std::string& auth,
                      const RegistryAnswer& answer, Instant now) {
  if (answer.digest.empty() || !on_docker_hub(reference)) return;
  const std::pair key(reference, stable_hash(auth));
  std::erase_if(answers_, [&](const auto& one) {
    return one.first == key || now - one.second.asked >= kKept;
  });
  if (answers_.size() < kMaxAnswers) answers_[key] = {answer, now};
}

std::optional<RegistryAnswer> HubAnswers::find(const std::string& reference,
                                               const std::string& auth, Instant now) const {
  const auto at = answers_.find({reference, stable_hash(auth)});
  if (at == answers_.end() || now - at->second.asked >= kKept) return std::nullopt;
  RegistryAnswer answer = at->second.answer;
  answer.age = now - at->second.asked;
  return answer;
}

}  // namespace kith
