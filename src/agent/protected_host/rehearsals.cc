#include "agent/protected_host/rehearsals.h"

namespace kith {
namespace {

/// Docker completes a request whose client has gone. By then it has done so.
constexpr Duration kLateRemains = std::chrono::seconds(20);

}  // namespace

Rehearsals::Rehearsals(Loop& loop, const Config& config)
    : loop_(loop),
      rehearsal_(config.engine.docker_socket, config.data_dir),
      timer_(loop, [this] { clean_up(true); }) {}

Worker& Rehearsals::worker() {
  if (!worker_) worker_ = std::make_unique<Worker>(loop_);
  return *worker_;
}

void Rehearsals::perform(std::set<protected_host::Trial> trials, const Done& done) {
  const auto ended = [this, done](protected_host::TrialAnswers answers) {
    if (rehearsal_.has_remains()) timer_.start(kLateRemains);
    done(std::move(answers));
  };
  if (!worker().submit([this, all = std::move(trials)] { return rehearsal_.perform(all, yields_); },
                       ended))
    done({});
}

void Rehearsals::clean_up(bool finally) {
  if (!rehearsal_.has_remains()) return;
  timer_.start(kLateRemains);
  if (worker().pending() == 0)
    (void)worker().submit([this, finally] { rehearsal_.clean_up(finally); }, [] {});
}

}  // namespace kith
