#include "snapshots/restic/restic.h"

#include <utility>

#include "base/hash.h"
#include "base/json.h"
#include "base/size_text.h"
#include "cluster/host_calls.h"
#include "io/log_frames.h"
#include "io/timer.h"
#include "snapshots/restic/rclone_config.h"
#include "snapshots/restic_output.h"

namespace kith {
namespace {

/// The container's first process. The job comes on standard input, so that Docker stores no secret.
/// The end of that input means that the agent has gone. restic then has 10 s to remove its lock.
constexpr const char* kResticSupervisor = R"sh(
size=$1 reads_input=$2 trailer=$3
trap '' HUP
trap : TERM
head -c "$size" >/run/kith/job
exec 3<&0
if [ "$reads_input" ]; then
  sh -e /run/kith/job <&3 & job=$!
else
  mkfifo /run/kith/answers
  exec 5<>/run/kith/answers
  sh -e /run/kith/job & job=$!
  { while read -r line <&3; do echo >&5; done; kill $job; } >/dev/null 2>&1 &
fi
wait $job
echo "$trailer$?" >&2
exec >/dev/null 2>&1
kill $job $(pidof restic)
for tenth in $(seq 100); do pidof restic || break; sleep 0.1; done
)sh";

constexpr const char* kResticSshConfig = R"sh(mkdir -p /etc/ssh
cat >/etc/ssh/ssh_config <<.
IdentityFile /run/kith/ssh_key
UserKnownHostsFile /run/kith/known_hosts
StrictHostKeyChecking yes
BatchMode yes
ConnectTimeout 20
ServerAliveInterval 60
.
)sh";

constexpr std::string_view kResticQuestion = "kith-question\n";

std::string rclone_mark(const std::string& trailer) {
  return "rclone-" + trailer;
}

std::string restic_functions(const Repository& repository, const std::string& trailer) {
  std::string command = "command restic";
  if (repository.limit_upload != 0)
    command += " --limit-upload " + std::to_string(repository.limit_upload);
  for (const std::string& option : repository.options) {
    // restic reads the value as a line of CSV.
    std::string quoted = "\"";
    for (const char c : option) quoted.append(c == '"' ? 2 : 1, c);
    command += " -o " + shell_word(quoted + "\"");
  }
  command += " \"$@\"";
  std::string out = "ask() { echo " + std::string(kResticQuestion) + "read -r answer <&5; }\n";
  if (repository.files.contains(kRcloneConfig)) {
    out += rclone_report_script(rclone_mark(trailer));
    command = "restic_status=0; " + command +
              " || restic_status=$?; report_rclone_config; return $restic_status";
  }
  return out + "restic() { " + command + "; }\n";
}

/// restic has no status for it, and repeats such a request too.
bool login_is_refused(const std::string& complaints) {
  return std::ranges::any_of(
      std::initializer_list<const char*>{"Access Denied", "Access Key Id", "request signature",
                                         "401 Unauthorized", "403 Forbidden"},
      [&](const char* words) { return complaints.find(words) != std::string::npos; });
}

/// One group, so that the shell runs nothing of a text that was cut short.
std::string restic_job_text(const Repository& repository, const ResticJob& job,
                            const std::string& trailer) {
  std::map<std::string, std::string> env = repository.env;
  for (const char* of_host : {"PATH", "HOME", "TMPDIR", "SSH_AUTH_SOCK", "RESTIC_HOST"})
    env.erase(of_host);
  env["TZ"] = "UTC";
  env["RESTIC_CACHE_DIR"] = "/cache";
  env["RESTIC_PROGRESS_FPS"] = "1";
  if (!repository.folder().empty()) env["RESTIC_REPOSITORY"] = "/repository";
  std::vector<ResticFile> files = job.files;
  for (const auto& [name, content] : repository.files)
    files.push_back({env[name] = "/run/kith/env/" + name, content});
  std::string out = "{\n";
  if (repository.location().starts_with("sftp:")) {
    files.push_back({"/run/kith/ssh_key", repository.ssh_key + "\n"});
    files.push_back({"/run/kith/known_hosts", repository.known_hosts});
    out += kResticSshConfig;
  }
  for (const ResticFile& file : files) {
    std::string mode;
    for (const int shift : {6, 3, 0}) mode += std::to_string(file.mode >> shift & 7);
    out += "f=" + shell_word(file.path) + "\nmkdir -p \"${f%/*}\"\nbase64 -d >\"$f\" <<.\n" +
           to_base64(as_bytes(file.content)) + "\n.\nchmod " + mode + " \"$f\"\n";
    if (file.uid != 0 || file.gid != 0)
      out += "chown " + std::to_string(file.uid) + ":" + std::to_string(file.gid) + " \"$f\"\n";
  }
  for (const auto& [name, value] : env) out += "export " + name + "=" + shell_word(value) + "\n";
  return out + restic_functions(repository, trailer) + job.script +
         (job.hurried ? "\necho " + trailer + "$?" : "") + "\n}\n";
}

Json restic_mounts(const Repository& repository, std::vector<ResticMount> mounts) {
  mounts.push_back({kResticCacheVolume, "/cache", true});
  // Unlike an entry of Binds, this never creates a folder in the place of an unmounted share.
  if (!repository.folder().empty()) mounts.push_back({repository.folder(), "/repository", true});
  Json out = Json::array();
  for (const ResticMount& mount : mounts)
    out.push_back({{"Type", mount.source.starts_with('/') ? "bind" : "volume"},
                   {"Source", mount.source},
                   {"Target", mount.target},
                   {"ReadOnly", !mount.writes}});
  return out;
}

}  // namespace

/// Removes an earlier container, creates one, attaches to it, starts it and reads it to its end.
class ResticRun::Impl {
 public:
  Impl(Loop& loop, Cluster& cluster, Repository repository, ResticJob job, Done done)
      : loop_(loop),
        cluster_(cluster),
        repository_(job.on_rclone_config
                        ? std::move(repository)
                        : with_stored_rclone_config(cluster, std::move(repository))),
        job_(std::move(job)),
        done_(std::move(done)),
        name_("kith-restic-" + (job_.name.empty() ? random_token() : job_.name)),
        text_(restic_job_text(repository_, job_, trailer_)),
        output_(repository_, trailer_),
        cutter_(true,
                [this](LogOutput which, std::string_view text) {
                  which == LogOutput::kStdout ? void(printed_ += text) : read_errors(text);
                }),
        again_(loop, [this] { remove_earlier(); }),
        grace_(loop, [this] { requests_failed(); }),
        stall_(loop, [this] {
          end(fail(output_.error(ErrorCode::kUnavailable, "restic has made no progress with " +
                                                              repository_.location() + " for " +
                                                              span_text(job_.stall))));
        }) {
    ask("POST", "/containers/" + name_ + "/stop?t=12", {},
        [this](const Reply&) { remove_earlier(); });
  }

  void pause() {
    if (stream_) stream_.pause();
    stall_.stop();
  }
  void resume() {
    if (!stream_) return;
    stream_.resume();
    stall_.start(job_.stall);
  }
  bool write(ByteView bytes) {
    if (!stream_) return false;
    stall_.start(job_.stall);
    return stream_.write(as_text(bytes));
  }
  void end_input() {
    if (stream_) stream_.shutdown();
  }

 private:
  using Reply = Result<std::string>;
  enum class Source : uint8_t { kEngine, kRegistry, kPeer };  ///< of the image; the last one tried
  static constexpr Duration kEnginePatience = std::chrono::minutes(1);
  static constexpr Duration kPullPatience = std::chrono::minutes(10);
  static constexpr Duration kRemovalPoll = std::chrono::milliseconds(100);
  static constexpr uint32_t kImpatientRetries = 3;

  void ask(const char* method, std::string target, std::string body,
           std::function<void(const Reply&)> then, Duration patience = kEnginePatience) {
    call_ = client_of_host(loop_, cluster_, cluster_.self())
                .request(json_request(method, std::move(target), std::move(body)),
                         {.timeout = patience},
                         [then = std::move(then)](const Result<HttpResponse>& answer) {
                           then(body_or_error(answer));
                         });
  }

  void end(Reply result) {
    call_.cancel();
    stream_ = {};
    stall_.stop();
    grace_.stop();
    if (const Done done = std::exchange(done_, {})) done(std::move(result));
  }

  void engine_failed(const Error& error) {
    const std::string folder = repository_.folder();
    const bool unmounted = !folder.empty() && error.message.ends_with(folder);
    end(fail(ErrorCode::kUnavailable,
             "Docker cannot run restic: " + error.message +
                 (unmounted ? ". Check that its disk or share is mounted" : "")));
  }

  void remove_earlier() {
    ask("DELETE", "/containers/" + name_ + "?force=1&v=1", {}, [this](const Reply& removed) {
      if (removed || removed.error().code == ErrorCode::kNotFound)
        return job_.script.empty() ? end(std::string()) : create(0);
      // Docker is removing it already.
      if (removed.error().code == ErrorCode::kConflict && ++polls_ < kEnginePatience / kRemovalPoll)
        return again_.start(kRemovalPoll);
      engine_failed(removed.error());
    });
  }

  /// The tag counts only if nothing else is known, or for a build, which may be another platform's.
  [[nodiscard]] std::vector<std::string> image_names() const {
    const ImagePin& pin = repository_.image;
    if (pin.pending()) return {pin.name};
    std::vector<std::string> out;
    if (!pin.digest.empty())
      out.push_back(ImageName::parse(pin.name).repository + "@" + pin.digest);
    if (!pin.id.empty()) out.push_back(pin.id);
    out.push_back(pin.fetched_tag());
    if (pin.built || source_ == Source::kPeer) out.push_back(pin.name);
    return out;
  }

  /// The image controller fetches it ahead, but not before the setting is stored.
  void fetch_image() {
    const ImagePin& pin = repository_.image;
    if (source_ == Source::kEngine && !pin.built) {
      source_ = Source::kRegistry;
      const std::string name =
          pin.digest.empty() ? ImageName::parse(pin.name).tagged() : image_names().front();
      return ask(
          "POST", "/images/create?fromImage=" + percent_encode(name), {},
          [this](const Reply& pulled) {
            const size_t last = pulled ? pulled->rfind("{\"error") : 0;
            if (last != std::string::npos)
              image_error_ =
                  pulled
                      ? text_of(member(Json::parse(pulled->substr(last), nullptr, false), "error"))
                      : pulled.error().message;
            create(0);
          },
          kPullPatience);
    }
    if (source_ == Source::kPeer || pin.node.none() || pin.node == cluster_.self())
      return end(
          fail(ErrorCode::kUnavailable, "cannot get the image " + pin.name + ": " + image_error_ +
                                            ". `kith snapshot setup --image` names another"));
    source_ = Source::kPeer;
    cluster_.fetch_image(
        pin.name, pin.node, [](uint32_t) {}, guard_([this](const Status& fetched) {
          if (!fetched) image_error_ = fetched.error().message;
          create(0);
        }));
  }

  void create(size_t image) {
    const std::vector<std::string> images = image_names();
    if (image == images.size()) return fetch_image();
    const Json body = {
        {"Image", images[image]},
        {"Entrypoint", Json::array({"/bin/sh", "-c", kResticSupervisor})},
        {"Cmd", Json::array({"restic-job", std::to_string(text_.size()),
                             job_.reads_input ? "yes" : "", trailer_})},
        // restic takes a lock of its own host name for stale if it does not see that process.
        {"Hostname", "kith-" + std::to_string(stable_hash(name_, cluster_.self().short_id()))},
        {"User", "0:0"},
        {"OpenStdin", true},
        {"StdinOnce", true},
        {"Labels", {{kResticLabel, ""}}},
        {"HostConfig",
         {{"AutoRemove", true},
          {"NetworkMode", "host"},
          {"UsernsMode", "host"},
          {"SecurityOpt", Json::array({"label=disable"})},
          // Without it, `trusted.*` attributes are hidden, and `security.*` cannot be set.
          {"CapAdd", job_.mounts.empty() ? Json::array() : Json::array({"SYS_ADMIN"})},
          {"LogConfig", {{"Type", "none"}}},
          {"CpuShares", 256},
          {"OomScoreAdj", 500},
          {"Tmpfs", {{"/kith", "mode=0700"}, {"/run/kith", "mode=0700"}}},
          {"Mounts", restic_mounts(repository_, job_.mounts)}}}};
    ask("POST", "/containers/create?name=" + name_, dump(body),
        [this, image](const Reply& created) {
          if (created) return attach();
          created.error().code == ErrorCode::kNotFound ? create(image + 1)
                                                       : engine_failed(created.error());
        });
  }

  void attach() {
    stall_.start(std::max(job_.stall, kEnginePatience));
    connecting_ = connect(
        loop_, StreamAddress::local(cluster_.engine_socket()), std::chrono::seconds(5),
        [this](Result<ByteStream> stream) {
          if (!stream) return engine_failed(stream.error());
          stream_ = std::move(*stream);
          // If the start fails, its answer has the cause.
          const auto closed = [this] {
            phase_ == Phase::kStarting ? void(phase_ = Phase::kClosed) : end(output_.finish());
          };
          stream_.start({[this](ByteView bytes) {
                           phase_ == Phase::kAttaching ? read_head(bytes) : read(bytes);
                         },
                         closed, [closed](const Error&) { closed(); }, job_.on_drain});
          stream_.write(format_request_head(
              "POST", "/containers/" + name_ + "/attach?stream=1&stdin=1&stdout=1&stderr=1",
              {{"Host", "docker"}, {"Connection", "Upgrade"}, {"Upgrade", "tcp"}}));
        });
  }

  /// Nothing follows it before the start.
  void read_head(ByteView bytes) {
    head_ += as_text(bytes);
    if (head_.find("\r\n\r\n") == std::string::npos && head_.size() < kMaxHttpHead) return;
    if (!head_.starts_with("HTTP/1.1 101"))
      return engine_failed({{}, head_.substr(0, head_.find('\r'))});
    phase_ = Phase::kStarting;
    stream_.write(std::exchange(text_, {}));
    ask("POST", "/containers/" + name_ + "/start", {}, [this](const Reply& started) {
      if (!started) return engine_failed(started.error());
      if (std::exchange(phase_, Phase::kRunning) == Phase::kClosed) return end(output_.finish());
      if (stall_.active()) stall_.start(job_.stall);
    });
  }

  void requests_failed() {
    const std::string where = repository_.location();
    end(fail(login_is_refused(output_.error({}, {}).message)
                 ? output_.error(ErrorCode::kUnauthentic,
                                 where +
                                     " refuses the login. Correct the keys in the env file, and "
                                     "run `" +
                                     snapshot_command("setup", repository_.second) +
                                     " --env-file FILE`")
                 : output_.error(ErrorCode::kUnavailable, "cannot reach " + where)));
  }

  void read_errors(std::string_view text) {
    if (!repository_.files.contains(kRcloneConfig)) return output_.take_errors(text);
    output_.take_errors(rclone_.filter(text));
    const auto config = rclone_.take();
    if (!config || repository_.files[kRcloneConfig] == *config) return;
    store_rclone_config(cluster_, repository_, *config);
    repository_.files[kRcloneConfig] = *config;
    if (job_.on_rclone_config) job_.on_rclone_config(*config);
  }

  /// The script prints nothing more until it has its answer.
  bool asks(const std::string& printed) {
    last_printed_ += printed;
    last_printed_.erase(
        0, last_printed_.size() - std::min(last_printed_.size(), kResticQuestion.size()));
    return last_printed_ == kResticQuestion;
  }

  void read(ByteView bytes) {
    if (const Status cut = cutter_.take(bytes); !cut) return engine_failed(cut.error());
    const std::string printed = std::exchange(printed_, {});
    if (!printed.empty()) job_.impatient = false, grace_.stop();
    if (job_.impatient && output_.retries() >= kImpatientRetries) {
      if (job_.grace == Duration{} || login_is_refused(output_.error({}, {}).message))
        return requests_failed();
      if (!grace_.active()) grace_.start(job_.grace);
    }
    if (output_.size() > kMaxOutput)
      return end(
          fail(ErrorCode::kTooLarge, "restic has printed more than " + size_text(kMaxOutput)));
    if (printed.empty() || (!job_.on_output && !output_.take_output(printed))) return;
    if (output_.succeeded()) return end(output_.finish());
    stall_.start(job_.stall);
    // By a copy, since it may destroy this.
    if (job_.on_question && asks(printed)) return std::function(job_.on_question)();
    if (job_.on_output) return std::function(job_.on_output)(printed);
    if (job_.on_progress) std::function(job_.on_progress)(output_.bytes(), output_.total());
  }

  enum class Phase : uint8_t { kAttaching, kStarting, kRunning, kClosed };

  Loop& loop_;
  Cluster& cluster_;
  Repository repository_;
  ResticJob job_;  ///< without a script, only the earlier container is removed
  Done done_;
  std::string name_;

  std::string trailer_ = "exit-" + random_token() + "-";
  std::string text_;
  ResticOutput output_;
  RcloneReports rclone_{rclone_mark(trailer_)};
  LogCutter cutter_;
  Timer again_;
  Timer grace_;
  Timer stall_;
  Phase phase_ = Phase::kAttaching;
  Source source_ = Source::kEngine;
  std::string image_error_ = "this host lacks it";
  int64_t polls_ = 0;
  std::string head_;
  std::string printed_;  ///< in the bytes that are being read
  std::string last_printed_;
  HttpCall call_;
  Connecting connecting_;
  ByteStream stream_;
  CallbackGuard guard_;
};

void ResticRun::Cancel::operator()(Impl* impl) const {
  delete impl;
}

ResticRun::ResticRun(Loop& loop, Cluster& cluster, Repository repository, ResticJob job, Done done)
    : impl_(new Impl(loop, cluster, std::move(repository), std::move(job), std::move(done))) {}

ResticRun ResticRun::remove(Loop& loop, Cluster& cluster, const std::string& name,
                            std::function<void(Status)> done) {
  return {
      loop, cluster, {}, {name, {}}, [done = std::move(done)](const Result<std::string>& removed) {
        done(removed ? Status{} : Status{fail(removed.error())});
      }};
}

void ResticRun::pause() {
  impl_->pause();
}

void ResticRun::resume() {
  impl_->resume();
}

bool ResticRun::write(ByteView bytes) {
  return impl_->write(bytes);
}

void ResticRun::end_input() {
  impl_->end_input();
}

ResticRun list_snapshots(Loop& loop, Cluster& cluster, Repository repository,
                         std::function<void(Result<std::vector<Snapshot>>)> done) {
  return {
      loop,
      cluster,
      std::move(repository),
      {.script = "restic snapshots --json --no-lock --tag kith=" + std::to_string(kSnapshotFormat),
       .stall = std::chrono::minutes(5),
       .impatient = true,
       .hurried = true},
      [done = std::move(done)](const Result<std::string>& list) {
        done(list ? read_snapshots(*list) : fail(list.error()));
      }};
}

}  // namespace kith
