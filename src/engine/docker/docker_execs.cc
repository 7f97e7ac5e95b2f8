#include "engine/docker/docker_execs.h"

#include <csignal>
#include <utility>

#include "base/json.h"
#include "engine/docker/docker_task.h"
#include "engine/guard/guard.h"

namespace kith {
namespace {

constexpr Duration kExecPoll = std::chrono::seconds(1);
/// Until Docker names the command's process, the watchdog cannot end it.
constexpr Duration kExecStartPoll = std::chrono::milliseconds(20);
constexpr int32_t kCannotInvoke = 126;

}  // namespace

struct DockerExecs::Exec {
  enum class Stream : uint8_t { kUnopened, kOpen, kEnded };

  explicit Exec(DockerExecs& owner) : poll(owner.loop_, [this, &owner] { owner.inspect(*this); }) {}

  /// A frame has a head of 8 bytes, of which the last 4 are its length.
  void take(ByteView data) {
    while (!data.empty()) {
      const size_t count = head_bytes < 8 ? 1 : std::min<size_t>(frame_left, data.size());
      if (head_bytes < 8) {
        frame_left = frame_left << 8 | data[0];
        ++head_bytes;
      } else {
        news.output += as_text(data.first(count));
        frame_left -= static_cast<uint32_t>(count);
      }
      if (head_bytes == 8 && frame_left == 0) head_bytes = 0;
      data = data.subspan(count);
    }
    news.output.erase(0, news.output.size() - std::min(news.output.size(), kMaxExecOutput));
  }

  [[nodiscard]] std::string path() const { return "/exec/" + percent_encode(news.exec_id); }

  ExecNews news;
  int signal = 0;
  int signal_sent = 0;
  Stream stream = Stream::kUnopened;
  bool accepted = false;  ///< the stream is the command's output
  unsigned head_bytes = 0;
  uint32_t frame_left = 0;
  HttpCall call;
  HttpCall output;
  Timer poll;
};

DockerExecs::DockerExecs(Loop& loop, HttpClient& client, const ApiVersion& api,
                         EngineRequest request, std::function<void(ExecNews)> tell, Found found)
    : loop_(loop),
      client_(client),
      api_(api),
      request_(std::move(request)),
      tell_(std::move(tell)),
      found_(std::move(found)) {}

DockerExecs::~DockerExecs() = default;

DockerExecs::Exec& DockerExecs::add(const std::string& run) {
  std::unique_ptr<Exec>& exec = execs_[run];
  if (!exec) exec = std::make_unique<Exec>(*this);
  exec->news.run = run;
  return *exec;
}

void DockerExecs::answer(Exec& exec, ExecNews::What what) {
  ExecNews news = std::move(exec.news);
  news.what = what;
  execs_.erase(news.run);
  tell_(std::move(news));
}

void DockerExecs::create(const CreateExec& command) {
  Exec& exec = add(command.run);
  const auto created = [this, &exec](const Result<HttpResponse>& reply) {
    if (reply) exec.news.exec_id = text(at(parse_sorted(reply->body), "Id"));
    if (!exec.news.exec_id.empty()) return answer(exec, ExecNews::What::kCreated);
    exec.news.output = reply ? engine_words(*reply) : one_line(reply.error().message);
    answer(exec, ExecNews::What::kNotStarted);
  };
  exec.call = request_("POST", "/containers/" + percent_encode(command.container_id) + "/exec",
                       dump({{"Cmd", command.arguments},
                             {"User", command.user},
                             {"AttachStdout", true},
                             {"AttachStderr", true}}),
                       created);
}

void DockerExecs::run(const RunExec& command) {
  Exec& exec = add(command.run);
  exec.news.exec_id = command.exec_id;
  exec.signal = command.signal;
  inspect(exec);
}

void DockerExecs::inspect(Exec& exec) {
  exec.call =
      request_("GET", exec.path() + "/json", "", [this, &exec](const Result<HttpResponse>& reply) {
        // It may run on while the engine is away.
        if (!reply || reply->status >= 500) return exec.poll.start(kExecPoll);
        inspected(exec, *reply);
      });
}

void DockerExecs::inspected(Exec& exec, const HttpResponse& reply) {
  const auto state = parse_sorted(reply.body);
  if (reply.status != 200 || !state.is_object()) return answer(exec, ExecNews::What::kLost);
  const uint32_t pid = at(state, "Pid").is_number_unsigned() ? at(state, "Pid").get<uint32_t>() : 0;
  const std::string container = text(at(state, "ContainerID"));
  // Once the client of its output has gone, Docker may report this status for one that runs on.
  const bool given_up = pid != 0 && at(state, "ExitCode") == kCannotInvoke;
  const bool runs = at(state, "Running") == true || (given_up && runs_in(pid, container));
  // Docker cannot signal an exec. The runtime makes its first process the leader of a session.
  // A shell may end at SIGTERM and leave its children.
  if (exec.signal != 0 && !runs) exec.signal = SIGKILL;
  if (std::exchange(exec.signal_sent, exec.signal) != exec.signal || exec.signal == SIGKILL)
    signal_session(pid, container, exec.signal);
  if (runs && pid != 0) found_(exec.news.run, container, pid);
  if (runs) return exec.poll.start(pid == 0 ? kExecStartPoll : kExecPoll);
  if (given_up && !exec.accepted) return answer(exec, ExecNews::What::kLost);
  if (const auto& code = at(state, "ExitCode"); code.is_number_integer()) {
    exec.news.exit_code = code.get<int32_t>();
    const bool ran = pid != 0 || exec.news.exit_code < kCannotInvoke;
    return answer(exec, ran ? ExecNews::What::kExited : ExecNews::What::kNotStarted);
  }
  if (exec.stream == Exec::Stream::kOpen) return exec.poll.start(kExecStartPoll);
  if (exec.stream == Exec::Stream::kEnded || exec.signal != 0)
    return answer(exec, ExecNews::What::kNotStarted);
  start(exec);
}

void DockerExecs::start(Exec& exec) {
  HttpRequest request{"POST", api_.path_prefix() + exec.path() + "/start", {}, "{}"};
  request.headers.add("Host", "docker");
  request.headers.add("Content-Type", "application/json");
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [&exec](const HttpResponseHead& head) { exec.accepted = head.status == 200; };
  callbacks.on_data = [&exec](ByteView data) {
    if (exec.accepted) return exec.take(data);
    exec.news.output = one_line(std::string(as_text(data)));
  };
  callbacks.on_end = [this, &exec](const Status&) {
    exec.stream = Exec::Stream::kEnded;
    inspect(exec);
  };
  exec.stream = Exec::Stream::kOpen;
  exec.poll.start(kExecStartPoll);
  exec.output = client_.stream(std::move(request), {}, std::move(callbacks));
}

}  // namespace kith
