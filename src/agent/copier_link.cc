#include "agent/copier_link.h"

#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdlib>
#include <utility>

#include "agent/log.h"

namespace kith {
namespace {

using namespace std::chrono_literals;

constexpr int kQuickTries = 40;
constexpr Duration kQuickRetry = 50ms;
constexpr Duration kSlowRetry = 2s;

bool under_systemd() {
  return std::getenv("INVOCATION_ID") != nullptr;
}

bool under_openrc() {
  return std::getenv("RC_SVCNAME") != nullptr;
}

bool has_unit() {
  return (under_systemd() || under_openrc()) && access(copier::kCopierUnitSocket, F_OK) == 0;
}

/// It takes the connection for that of the next agent.
void dismiss_copier(const std::string& socket) {
  Loop loop;
  bool ended = false;
  const Connecting connecting = connect(loop, StreamAddress::local(socket), 5s,
                                        [&](const Result<ByteStream>&) { ended = true; });
  (void)loop.run_until([&] { return ended; }, 10s);
}

}  // namespace

std::string own_copier_socket(const std::string& api_socket) {
  return api_socket + ".cp";
}

void dismiss_own_copier(const std::string& api_socket) {
  dismiss_copier(own_copier_socket(api_socket));
}

CopierLink::CopierLink(Loop& loop, std::string own_socket,
                       std::function<copier::CopierSetup()> setup, Told told)
    : loop_(loop),
      own_socket_(std::move(own_socket)),
      setup_(std::move(setup)),
      told_(std::move(told)),
      retry_(loop, [this] { reach(); }),
      probing_(loop, [this] { send_probes(); }) {}

void CopierLink::run(const CopierCommand& command) {
  want();
  if (const auto* job = std::get_if<CopyJob>(&command)) {
    if (job->kind != CopyJob::Kind::kProbe) return send({*job});
    probes_.push_back(*job);
    return probing_.start({});
  }
  if (const auto* files = std::get_if<FileOrders>(&command))
    unsent_files_ = {*files};
  else
    orders_ = std::get<CopyOrders>(command);
  send({});
}

void CopierLink::hold_output(OutputOrders orders) {
  if (!std::exchange(output_, std::move(orders)) && wanted_) retry_.start({});
  if (stream_)
    stream_.write(encode(copier::ControlLine{.setup = sent_setup_, .output = {*output_}}));
}

void CopierLink::request_round(uint64_t output_order) {
  if (stream_)
    stream_.write(encode(copier::ControlLine{.setup = sent_setup_, .rounds = {output_order}}));
}

void CopierLink::refresh() {
  if (stream_ && (!facts_.up || setup_() != sent_setup_)) send({});
}

void CopierLink::run_job(CopyJob job, std::function<void(Status)> done) {
  want();
  job.id = ++last_own_job_;
  own_jobs_[last_own_job_] = {std::move(job), std::move(done)};
  send({});
}

void CopierLink::check_files(FileBundle bundle, std::function<void(Result<FileCheck>)> done) {
  want();
  checks_[++last_own_job_] = std::move(done);
  unsent_checks_[last_own_job_] = std::move(bundle);
  send({});
}

void CopierLink::run_data_job(copier::DataJob job, DataDone done) {
  want();
  job.id = ++last_own_job_;
  data_jobs_[job.id] = std::move(done);
  unsent_data_.push_back(std::move(job));
  send({});
}

uint64_t CopierLink::verify(const StorageItem& item) {
  verifications_[item] = ++last_verification_;
  send({});
  return last_verification_;
}

void CopierLink::want() {
  if (!std::exchange(wanted_, true)) retry_.start({});
}

void CopierLink::reach() {
  if (child_ != 0 && waitpid(child_, nullptr, WNOHANG) != 0) child_ = 0;
  if (setup_().docker_root.empty()) return lost("Docker has not answered yet");
  if (!output_) return lost("the agent waits for the voters to renew its leases");
  const bool unit = has_unit();
  // One that an earlier agent has started would keep the ledger locked, as after an upgrade.
  if (unit && under_openrc()) dismiss_copier(own_socket_);
  connecting_ = connect(loop_, StreamAddress::local(unit ? copier::kCopierUnitSocket : own_socket_),
                        5s, [this, unit](Result<ByteStream> stream) {
                          if (stream) return connected(std::move(*stream));
                          if (!unit && child_ == 0) start_copier();
                          const std::string start = under_openrc()
                                                        ? "`rc-service kith-copier restart`"
                                                        : "`systemctl start kith-copier`";
                          lost(unit ? "the copier does not run. Run " + start
                                    : "the copier does not start: " + stream.error().message);
                        });
}

void CopierLink::start_copier() {
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
  std::array<std::string, 3> arguments = {"kith", copier::kCopierCommand, own_socket_};
  std::array<char*, 4> argv = {arguments[0].data(), arguments[1].data(), arguments[2].data(),
                               nullptr};
  if (posix_spawn(&child_, "/proc/self/exe", nullptr, &attributes, argv.data(), environ) != 0)
    child_ = 0;
  posix_spawnattr_destroy(&attributes);
}

void CopierLink::connected(ByteStream stream) {
  stream_ = std::move(stream);
  input_.clear();
  const auto end = [this] { lost("the copier keeps stopping. Its error is in the system's log"); };
  stream_.start({[this](ByteView bytes) { hear(bytes); }, end, [end](const Error&) { end(); }, {}});
  send({});
}

void CopierLink::hear(ByteView bytes) {
  for (const std::string& line : copier::take_lines(input_, bytes)) {
    if (line.starts_with(copier::RoutineFacts::kPrefix)) {
      if (Status read = copier::apply_routine(line, facts_); !read)
        return lost(read.error().message);
      told_(facts_);
      continue;
    }
    if (line.starts_with(copier::DataJobEnd::kPrefix)) {
      const auto end = copier::decode_data_job_end(line);
      if (!end) return lost(end.error().message);
      if (const auto asked = data_jobs_.extract(end->id))
        asked.mapped()(end->error.message.empty() ? end : fail(end->error));
      continue;
    }
    auto facts = copier::decode_facts(line);
    if (!facts) return lost(facts.error().message);
    if (facts->up) failures_ = 0;
    // A copier of 0.5.0 that has waited since before an upgrade exits only with the connection.
    if (!facts->up && !std::exchange(was_refused_, true)) return lost(facts->fault);
    if (!facts->up && child_ != 0 && under_systemd()) {
      facts->fault += ". Install kith-copier.service, and start it";
      if (has_unit()) return lost(facts->fault);
    }
    tell(std::move(*facts));
  }
}

bool CopierLink::awaits_answers() const {
  return data_jobs_.size() > unsent_data_.size() || checks_.size() > unsent_checks_.size() ||
         std::ranges::any_of(own_jobs_, [](const auto& own) { return !own.second.unsent; });
}

void CopierLink::lost(const std::string& why) {
  stream_ = {};
  orders_ = {};  // a handover must not go on without the node's word
  if (facts_.up) verifications_.clear();
  const bool lasts = ++failures_ > kQuickTries;
  retry_.start(lasts ? kSlowRetry : kQuickRetry);
  // A copier can end before its first report, with jobs that it will never answer.
  if (facts_.up || lasts || awaits_answers()) tell({false, lasts ? why : ""});
}

void CopierLink::send(std::vector<CopyJob> jobs) {
  if (!stream_) return;
  for (auto& [id, own] : own_jobs_)
    if (own.unsent) jobs.push_back(*std::exchange(own.unsent, std::nullopt));
  CopyOrders orders = orders_;
  for (SendOrder& order : orders.sends)
    for (const auto& [item, number] : verifications_)
      if (order.interval != Duration{} && std::ranges::binary_search(order.items, item))
        order.verify = std::max(order.verify, number);
  sent_setup_ = setup_();
  stream_.write(encode(copier::ControlLine{sent_setup_,
                                           {std::move(orders)},
                                           std::move(jobs),
                                           std::exchange(unsent_files_, {}),
                                           std::exchange(unsent_checks_, {}),
                                           std::exchange(unsent_data_, {}),
                                           {*output_}}));
}

void CopierLink::send_probes() {
  const copier::ControlLine line{sent_setup_, {}, std::exchange(probes_, {})};
  if (stream_) stream_.write(encode(line));
}

void CopierLink::tell(CopierFacts facts) {
  // Status shows these too, but only if this host can still store a document.
  for (const CopyLink& link : facts.links) {
    const auto known = [&](const CopyLink& old) {
      return old.items == link.items && old.peer == link.peer && old.error == link.error;
    };
    if (link.sends && !link.part && !link.error.empty() &&
        std::ranges::none_of(facts_.links, known))
      log_line(LogLevel::kInfo, "copying " + link.items.front().text() + ": " + link.error);
  }
  facts_ = std::move(facts);
  told_(facts_);
  for (const CopyJobEnd& end : facts_.done)
    if (const auto own = own_jobs_.extract(end.id))
      own.mapped().done(end.error.empty() ? Status{} : fail(end.error));
  for (const FileCheck& check : facts_.checked)
    if (const auto asked = checks_.extract(check.id)) asked.mapped()(check);
  if (facts_.up) return;
  const Error down{ErrorCode::kUnavailable,
                   facts_.fault.empty() ? "the copier has stopped" : facts_.fault};
  for (const auto& [id, own] : std::exchange(own_jobs_, {})) own.done(fail(down));
  unsent_checks_.clear();
  for (const auto& [id, done] : std::exchange(checks_, {})) done(fail(down));
  unsent_data_.clear();
  for (const auto& [id, done] : std::exchange(data_jobs_, {})) done(fail(down));
}

}  // namespace kith
