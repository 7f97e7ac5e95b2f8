#include "copier/copier.h"

#include <malloc.h>
#include <sys/auxv.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdio>
#include <thread>

#include "copier/checkpoint/checkpoint_store.h"
#include "copier/control.h"
#include "copier/jobs.h"
#include "copier/kept_tree.h"
#include "copier/left_volumes.h"
#include "copier/project/file_watch.h"
#include "copier/receive/earlier.h"
#include "copier/receive/receiver.h"
#include "copier/restore/replacements.h"
#include "copier/send/sender.h"
#include "copier/send/zfs_snapshots.h"
#include "copier/startup.h"
#include "copier/unattended.h"
#include "copier/urgency.h"
#include "io/readable.h"
#include "io/stream.h"
#include "io/timer.h"
#include "state/in_place.h"

namespace kith::copier {
namespace {

/// Between two reports that differ only in their counts of bytes.
constexpr Duration kReportPause = std::chrono::milliseconds(250);
/// For RoutineChanges.
constexpr Duration kRoutinePause = std::chrono::seconds(1);
/// What the links tell within this goes into one report.
constexpr Duration kGatherTime = std::chrono::milliseconds(15);
/// After a round, the memory that is free by then goes back to the kernel.
constexpr Duration kTrimAfter = std::chrono::seconds(20);
constexpr Duration kListenRetry = std::chrono::seconds(2);
/// Longer than a failover's usual delay, so that a promotion needs no walk.
constexpr Duration kTrackersStay = std::chrono::minutes(10);
/// Each item of a unit may have a connection of its own.
constexpr Duration kTendPointsEvery = std::chrono::seconds(10);
constexpr size_t kMaxReceivers = kMaxInPlaceItems + 64;
/// config/kith-last-round.service waits for it.
constexpr const char* kSendingLock = "/run/kith/sending.lock";

void yield_to_services() {
  lower_priority();
  // An agent that starts this process passes on its own protection.
  if (FILE* score = std::fopen("/proc/self/oom_score_adj", "we")) {
    (void)std::fputs("0", score);
    (void)std::fclose(score);
  }
  mallopt(M_ARENA_MAX, 2);
}

/// Makes way for the next agent's copier. systemd would not restart the unit while kith.service is
/// being stopped, and that agent's handover needs a copier. Any other agent starts its own.
[[noreturn]] void start_over(const std::string& socket) {
  if (socket == kCopierUnitSocket) {
    setpriority(PRIO_PROCESS, 0, 0);  // for the freezer's watchdog
    // NOLINTNEXTLINE(performance-no-int-to-ptr): the kernel passes the path as a number
    const auto* installed = reinterpret_cast<const char*>(getauxval(AT_EXECFN));
    execl(installed, installed, kCopierCommand, socket.c_str(), nullptr);
  }
  _exit(0);
}

Result<Credentials> credentials_of(const CopierSetup& setup) {
  Identity::Seed seed{};
  const Bytes bytes = from_hex(setup.identity).value_or(Bytes{});
  std::optional<KeyRing> ring;
  for (const std::string& text : setup.keys)
    if (const auto key = ClusterKey::parse(text))
      ring ? (void)ring->add(*key) : (void)ring.emplace(*key);
  if (bytes.size() != seed.size() || !ring) return fail("the agent has sent no keys");
  std::ranges::copy(bytes, seed.begin());
  return Credentials{Identity::from_seed(seed), *ring, setup.cluster};
}

/// The copier's main thread: it hears the agent, starts a thread for each link and job, and
/// reports.
class Copier {
 public:
  Copier(Loop& loop, const Freezer& freezer, bool is_unit, ByteStream agent)
      : loop_(loop),
        freezer_(freezer),
        is_unit_(is_unit),
        agent_(std::move(agent)),
        report_(loop, [this] { report(true); }),
        gather_(loop, [this] { report(false); }),
        trim_(loop, [] { malloc_trim(0); }),
        listen_(loop, [this] { listen(); }) {
    const auto end = [this] { agent_ended(); };
    agent_.start(
        {[this](ByteView bytes) { hear(bytes); }, end, [end](const Error&) { end(); }, {}});
  }

  [[nodiscard]] bool has_agent() const { return has_agent_; }
  /// Without an agent: it exits after a last round.
  void finish() { unattended_.stop(); }

 private:
  /// Containers write on, and a standby that takes over needs those writes. Nothing else goes on
  /// without an agent.
  void agent_ended() {
    if (!std::exchange(has_agent_, false)) return;
    if (files_) files_->follow({});
    if (host_) unmount_checkpoints(*host_);  // a view keeps its disk busy
    orders_.receives.clear();
    std::erase_if(orders_.sends, [this](const SendOrder& order) {
      return (order.idle && !sends_last_round(order)) || order.hand_over != 0 ||
             order.interval == Duration{};
    });
    if (orders_.sends.empty()) _exit(0);
    alarm_ = std::max(alarm_, LeaseAlarm::kEndsSoon);
    follow_orders(host_->links.credentials());
    std::thread([this, sends = orders_.sends] {
      follow_containers(*host_, unattended_, sends, [this](std::vector<SendOrder> left) {
        loop_.post([this, left = std::move(left)] {
          orders_.sends = left;
          follow_orders(host_->links.credentials());
        });
      });
      _exit(0);
    }).detach();
  }

  /// Of an idle order.
  [[nodiscard]] bool sends_last_round(const SendOrder& order) const {
    const auto sending = senders_.find({identity_of_set(order.items), order.to});
    return sending != senders_.end() &&
           std::ranges::any_of(host_->links.all(), [&](const CopyLink& link) {
             return !link.part && link.peer == order.to && link.items == order.items &&
                    link.error.empty() && link.current_at != Instant::min() &&
                    link.current_at < sending->second.idle_since;
           });
  }

  void listen_to_watchdog(const std::string& data_dir) {
    alarms_ = Fd(listen_for_lease_alarms(data_dir));
    if (!alarms_)
      return (void)std::fputs("kith copier: the fencing watchdog cannot reach it\n", stderr);
    alarmed_.emplace(loop_, alarms_.get(), [this] {
      const LeaseAlarm alarm = read_lease_alarms(alarms_.get());
      if (orders_.sends.empty()) return;
      if (alarm > alarm_) alarm_ = alarm, follow_orders(host_->links.credentials());
      if (alarm != LeaseAlarm::kFrozen) return;
      ++host_->freeze_alarms;
      for (const auto& [key, sending] : senders_) sending.session->wake();
    });
  }

  void hear(ByteView bytes) {
    for (const std::string& text : take_lines(input_, bytes)) {
      const auto line = decode_control_line(text);
      const auto credentials = line ? credentials_of(line->setup) : fail(line.error());
      const Status ready = credentials ? open(line->setup) : fail(credentials.error());
      if (!ready) {
        agent_.write(encode(CopierFacts{false, ready.error().message}));
        continue;
      }
      // An agent that writes does not hang, and says itself what has frozen.
      if (std::exchange(alarm_, LeaseAlarm::kNone) != LeaseAlarm::kNone || !line->orders.empty()) {
        if (!line->orders.empty()) orders_ = line->orders.front();
        follow_orders(*credentials);
        report(true);
      }
      for (const OutputOrders& output : line->output) host_->output.follow(output);
      for (const uint64_t order : line->rounds) host_->output.request(order);
      for (const CopyJob& job : line->jobs) start(job);
      for (const DataJob& job : line->data) start(job);
      keep_files(*line, credentials->identity.id());
    }
  }

  Status open(const CopierSetup& setup) {
    // It has waited for an agent since before an upgrade. Its unit starts the installed program.
    if (setup.version != KITH_VERSION) {
      (void)std::fputs("kith copier: its agent is not of version " KITH_VERSION "\n", stderr);
      _exit(0);
    }
    const std::string folder = copies_folder(setup.docker_root);
    // Docker's data has moved. The agent starts another copier, which finds it there.
    if (host_ && (folder != host_->places.folder() || identity_of(folder) != folder_identity_) &&
        has_entries(folder))
      _exit(0);
    if (host_) return {};
    if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return errno_fault("create", folder);
    if (access(folder.c_str(), W_OK) != 0) return errno_fault("write to", folder);
    // A copier that an earlier agent started may be just about to exit.
    auto alone = lock_file(folder + "/copier.lock");
    auto state = alone ? Ledger::read(folder) : fail(alone.error());
    if (!state) return fail(state.error());
    alone_ = std::move(*alone);
    folder_identity_ = identity_of(folder);
    Database::spill_to(folder);
    host_.emplace(setup, std::move(*state),
                  read_file("/proc/sys/kernel/random/boot_id").value_or("unknown").substr(0, 36),
                  freezer_, [this] { changed(); });
    review_ledger(*host_);
    std::thread([this] {
      replay_log(*host_);
      free_old_checkpoints(*host_);
      for (measure_kept(host_->ledger);;) {
        host_->trackers.close_unused(read_now().mono - kTrackersStay);
        remove_useless_stages(*host_);
        if (const Status gone = destroy_left_snapshots(host_->places.folder()); !gone)
          (void)std::fprintf(stderr, "kith: %s\n", gone.error().message.c_str());
        expire_earlier(*host_, read_now().wall);
        std::this_thread::sleep_for(kTrackersStay);
        // Not at the start, when no order has come yet.
        remove_unordered_stages(*host_);
        host_->log.shrink();
      }
    }).detach();
    std::thread([this] {
      for (std::set<std::string> images;; std::this_thread::sleep_for(kTendPointsEvery)) {
        host_->points.tend(read_now().wall);
        if (auto now = host_->points.images(); std::exchange(images, now) != now)
          loop_.post([this] { report(true); });
      }
    }).detach();
    listen_to_watchdog(setup.data_dir);
    port_ = setup.port;
    listen();
    return {};
  }

  void listen() {
    auto socket = listen_for_copiers(port_);
    fault_ = socket ? "" : socket.error().message;
    if (!socket) return listen_.start(kListenRetry);
    listener_ = std::move(*socket);
    accepting_.emplace(loop_, listener_.get(), [this] { accept_all(); });
    loop_.post([this] { report(true); });
  }

  void accept_all() {
    while (Fd socket{accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)}) {
      if (receivers_.size() >= kMaxReceivers) continue;
      const auto receiver = *receivers_.insert(std::make_shared<Receiving>()).first;
      std::thread([this, receiver, socket = std::move(socket)]() mutable {
        receive_copies(
            *host_, receiver->session, std::move(socket),
            [this, receiver](const ReceiveOrder& order) {
              loop_.post([this, receiver, order] { receiver->order = order, stop_unordered(); });
            });
        loop_.post([this, receiver] { receivers_.erase(receiver); });
      }).detach();
    }
  }

  void stop_unordered() {
    for (const auto& receiver : receivers_)
      if (receiver->order && !host_->links.goes_on(*receiver->order)) receiver->session.stop();
  }

  void shelter_volumes() {
    if (sheltering_) return void(shelter_again_ = true);
    sheltering_ = true;
    std::thread([this] {
      loop_.post([this, done = shelter_left_volumes(*host_)] {
        const std::string fault = done ? "" : done.error().message;
        if (std::exchange(shelter_fault_, fault) != fault && !done)
          (void)std::fprintf(stderr, "kith: %s\n", fault.c_str());
        sheltering_ = false;
        if (std::exchange(shelter_again_, false)) shelter_volumes();
      });
    }).detach();
  }

  void complete_kept_copies() {
    const auto has_work = [](const LedgerState& state) {
      return std::ranges::any_of(state.kept, is_incomplete);
    };
    if (completing_ || !host_->ledger.ask(has_work)) return;
    completing_ = true;
    std::thread([this] {
      complete_all_kept(*host_);
      loop_.post([this] { completing_ = false, complete_kept_copies(); });
    }).detach();
  }

  void follow_orders(const Credentials& credentials) {
    const CopyOrders orders = hurried(orders_, alarm_);
    (void)note_rest_orders(host_->ledger, orders.rests);
    host_->links.set_orders(orders, credentials);
    stop_unordered();
    if (std::exchange(left_, orders_.left) != orders_.left) shelter_volumes();
    auto before = std::exchange(senders_, {});
    for (const SendOrder& order : orders.sends) {
      if (auto known = before.extract({identity_of_set(order.items), order.to})) {
        if (known.mapped().order != order) known.mapped().session->wake();
        if (!known.mapped().order.idle) known.mapped().idle_since = read_now().mono;
        known.mapped().order = order;
        senders_.insert(std::move(known));
        continue;
      }
      const auto session = std::make_shared<Session>();
      senders_[{identity_of_set(order.items), order.to}] = {order, session};
      std::thread([this, session, order] {
        send_copies(*host_, *session, order.items, order.to);
      }).detach();
    }
    for (const auto& [key, sending] : before) sending.session->stop();
    if (senders_.empty()) sending_lock_ = Fd();
    if (senders_.empty() || !is_unit_ || sending_lock_) return;
    if (auto lock = lock_file(kSendingLock)) sending_lock_ = std::move(*lock);
  }

  void start(const CopyJob& job) {
    std::thread([this, job] {
      loop_.post([this, kind = job.kind, end = answer_job(*host_, job)] {
        done_.push_back(end);
        // A job may have undone it. With the probes, this also follows containers that have ended.
        if (!orders_.left.empty()) shelter_volumes();
        kind == CopyJob::Kind::kProbe&& end.error.empty() && end.failed.empty() ? report_soon()
                                                                                : report(true);
      });
    }).detach();
  }

  void start(const DataJob& job) {
    std::thread([this, job] {
      loop_.post([this, job, end = answer_data_job(*host_, job)] {
        if (job.kind == DataJob::Kind::kReplace && end.error.message.empty()) {
          for (const auto& [key, sending] : senders_) sending.session->wake();
          if (job.refusal.message.empty()) replaced_ = job.items;
          report(true);
        }
        if (has_agent()) agent_.write(encode(end));
      });
    }).detach();
  }

  void keep_files(const ControlLine& line, const NodeId& self) {
    if (line.files.empty() && line.checks.empty()) return;
    if (!files_)
      files_.emplace(host_->places.folder(), self, [this](const FileWatch::Reports& reports) {
        loop_.post([this, reports] { file_reports_ = reports, report(true); });
      });
    for (const FileOrders& orders : line.files) {
      host_->links.set_excluded(orders);
      files_->follow(orders.projects);
    }
    for (const auto& question : line.checks)
      std::thread([this, question] {
        FileCheck check = files_->check(question.second);
        check.id = question.first;
        loop_.post([this, check] { checked_.push_back(check), report(true); });
      }).detach();
  }

  /// From any thread.
  void changed() {
    if (!RoutineChanges::on_this_thread()) {
      if (!told_.exchange(true)) loop_.post([this] { report_soon(); });
    } else if (!told_routine_.exchange(true)) {
      loop_.post([this] {
        if (!report_.active()) report_.start(kRoutinePause);
      });
    }
  }

  void report_soon() {
    if (!gather_.active()) gather_.start(kGatherTime);
  }

  void report(bool in_full) {
    if (!has_agent()) return;
    told_ = told_routine_ = false;
    gather_.stop();
    const std::vector<IgnoredData> ignored = host_->rehearsal.ignored();
    if (std::exchange(reported_ignored_, ignored) != ignored) in_full = true;
    const OutputFacts output = host_->output.facts();
    if (std::exchange(reported_output_, output) != output) in_full = true;
    const uint64_t serial =
        host_->ledger.serial();  // before the state, so that no change is missed
    if (!in_full && serial == reported_serial_ && report_routine(host_->links.all())) return;
    complete_kept_copies();
    const LedgerState state = host_->ledger.state();
    std::vector<CopyLink> links = host_->links.all();
    report_.stop();
    agent_.write(encode(CopierFacts{true, fault_, port_, state.copies, state.kept, links,
                                    std::exchange(done_, {}), file_reports_,
                                    std::exchange(checked_, {}), std::exchange(replaced_, {}),
                                    ignored, false, output, host_->points.images()}));
    if (std::exchange(reported_serial_, serial) != serial && !trim_.active())
      trim_.start(kTrimAfter);
    reported_links_ = std::move(links);
  }

  /// False if the links differ in more than their times and their counts of bytes.
  bool report_routine(const std::vector<CopyLink>& links) {
    if (links.size() != reported_links_.size()) return false;
    RoutineFacts routine;
    bool news = !done_.empty();
    for (size_t i = 0; i < links.size(); ++i) {
      const CopyLink& link = links[i];
      CopyLink& known = reported_links_[i];
      news = news || known.current_at != link.current_at;
      if (known.current_at != Instant::min()) known.current_at = link.current_at;
      if (known != link && !report_.active()) report_.start(kReportPause);
      known.read_bytes = link.read_bytes;
      known.sent_bytes = link.sent_bytes;
      if (known != link) return false;
      routine.current.push_back(link.current_at);
    }
    for (const CopyJobEnd& end : std::exchange(done_, {})) routine.probed.push_back(end.id);
    if (news) agent_.write(encode(routine));
    return true;
  }

  struct Sending {
    SendOrder order;
    std::shared_ptr<Session> session;
    Instant idle_since = Instant::min();  ///< if the order is idle, and was not always
  };
  struct Receiving {
    Session session;
    std::optional<ReceiveOrder> order;
  };

  Loop& loop_;
  const Freezer& freezer_;
  const bool is_unit_;  ///< an init system runs it
  ByteStream agent_;
  bool has_agent_ = true;
  Session unattended_;
  Fd sending_lock_;
  std::string input_;
  Fd alone_;
  std::string folder_identity_;
  std::optional<CopyHost> host_;
  CopyOrders orders_;
  Fd alarms_;
  std::optional<Readable> alarmed_;
  LeaseAlarm alarm_ = LeaseAlarm::kNone;  ///< the gravest since the agent's last line
  std::optional<Items> left_;             ///< of the orders that were followed last
  bool completing_ = false;
  bool sheltering_ = false;
  bool shelter_again_ = false;
  std::string shelter_fault_;
  std::map<std::pair<Items, NodeId>, Sending> senders_;
  std::set<std::shared_ptr<Receiving>> receivers_;
  uint16_t port_ = 0;
  Fd listener_;
  std::optional<Readable> accepting_;
  std::string fault_;
  std::vector<CopyJobEnd> done_;
  std::optional<FileWatch> files_;
  FileWatch::Reports file_reports_;
  std::vector<FileCheck> checked_;
  Items replaced_;
  std::atomic<bool> told_ = false;
  std::atomic<bool> told_routine_ = false;
  OutputFacts reported_output_;
  uint64_t reported_serial_ = 0;  ///< of the ledger
  std::vector<IgnoredData> reported_ignored_;
  std::vector<CopyLink> reported_links_;
  Timer report_;
  Timer gather_;
  Timer trim_;
  Timer listen_;
};

}  // namespace

int run_copier(const std::string& socket) {
  while (waitpid(-1, nullptr, WNOHANG) > 0) continue;  // watchdogs from before start_over
  const Freezer freezer(split_path(socket).first);
  yield_to_services();
  Loop loop;
  std::optional<Copier> copier;
  const Signals signals(loop, {SIGTERM}, [&](int) {
    if (!copier || copier->has_agent()) _exit(0);
    copier->finish();
  });
  const auto listener =
      Listener::open(loop, StreamAddress::local(socket), {.mode = 0600}, [&](ByteStream agent) {
        if (!copier) copier.emplace(loop, freezer, socket == kCopierUnitSocket, std::move(agent));
        if (!copier->has_agent()) start_over(socket);
      });
  if (!listener) {
    (void)std::fprintf(stderr, "kith copier: %s\n", listener.error().message.c_str());
    return 1;
  }
  loop.run();
  _exit(0);
}

}  // namespace kith::copier
