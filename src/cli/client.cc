#include "cli/client.h"

#include <poll.h>
#include <unistd.h>

#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fstream>
#include <optional>

#include "base/json.h"

namespace kith {
namespace {

constexpr const char* kDefaultSocket = "/run/kith/docker.sock";
/// In the default data_dir. The agent of a removed or copied host leaves its reason there, and
/// exits.
constexpr std::array kReasonFiles = {"/var/lib/kith/removed", "/var/lib/kith/copy"};
constexpr const char* kStatusRoute = "/kith/v1/status";
constexpr size_t kMaxLine = 1u << 20;

HttpRequest request_to(const std::string& method, const std::string& target) {
  HttpRequest out;
  out.method = method;
  out.target = target;
  out.headers = {{"Host", "kith"}};
  return out;
}

}  // namespace

bool unknown_route(const Error& error) {
  return error.code == ErrorCode::kRefused;
}

std::string version_mismatch(const std::string& of_agent) {
  const int order = strverscmp(of_agent.c_str(), KITH_VERSION);
  if (order == 0) return {};
  return "this command is kith " KITH_VERSION ", but this host's agent is kith " + of_agent +
         (order < 0
              ? ". To upgrade the agent, run `kith install` with this program"
              : ". Run the agent's own program, which `kith install` or the package has installed");
}

Result<Json> ask_json(const AgentClient& agent, const std::string& target) {
  const auto body = agent.ask("GET", target);
  if (!body) return fail(body.error());
  Json out = Json::parse(*body, nullptr, false);
  if (out.is_discarded()) return fail("the agent's answer is not JSON");
  return out;
}

Result<Json> ask_list(const AgentClient& agent, const std::string& target) {
  auto out = ask_json(agent, target);
  if (out && !out->is_array()) return fail("the agent's answer to " + target + " is not a list");
  return out;
}

std::string socket_path(const std::string& option) {
  const char* named = std::getenv("KITH_SOCKET");
  std::string path = !option.empty() ? option : named != nullptr ? named : "";
  constexpr std::string_view kScheme = "unix://";  // as DOCKER_HOST has it
  if (path.starts_with(kScheme)) path.erase(0, kScheme.size());
  return path.empty() ? kDefaultSocket : path;
}

Error AgentClient::refusal(const std::string& target, int status, const std::string& body) const {
  const auto json = parse_json(body);
  const std::string message = json ? text_of(member(*json, "message")) : std::string();
  if (message != "page not found")
    return {status == 404   ? ErrorCode::kNotFound
            : status == 409 ? ErrorCode::kConflict
                            : ErrorCode::kFailed,
            message.empty() ? "the agent answered with status " + std::to_string(status) : message};
  const auto agent = target == kStatusRoute ? fail(message) : ask_json(*this, kStatusRoute);
  if (!agent)
    return {ErrorCode::kRefused,
            "the server at " + socket_ +
                " is no kith agent, and may be Docker itself. kith's socket is " + kDefaultSocket +
                "; name it with --socket"};
  const std::string mismatch = version_mismatch(text_at(*agent, "version"));
  return {ErrorCode::kRefused, mismatch.empty()
                                   ? "this host's agent is another build of kith " KITH_VERSION
                                     ", which lacks " +
                                         target.substr(0, target.find('?')) +
                                         ". To replace it, run `kith install` with this program"
                                   : mismatch};
}

Error AgentClient::explain(const Error& error) const {
  if (error.code != ErrorCode::kUnavailable) return error;
  // `/run/kith/docker.sock: connection refused` -> `connection refused`
  std::string cause = error.message;
  if (const size_t colon = cause.rfind(": "); colon != cause.npos) cause = cause.substr(colon + 2);
  if (cause == "permission denied")
    return {error.code, "permission denied on " + socket_ +
                            ": run this as root, or as a member of the group docker"};
  for (const char* file : kReasonFiles)
    if (std::string why; socket_ == kDefaultSocket && std::getline(std::ifstream(file), why))
      return {error.code, "no agent runs, because " + why};
  return {error.code,
          "no agent answers at " + socket_ + " (" + cause +
              "). Start it with `systemctl start kith`, or name another socket with --socket. If "
              "it does not start, `kith agent --check` or its log says why"};
}

Result<std::string> AgentClient::ask(const std::string& method, const std::string& target,
                                     std::string body, Duration patience,
                                     const std::string& registry_auth) const {
  Loop loop;
  HttpClient client(loop, StreamAddress::local(socket_));
  std::optional<Result<HttpResponse>> answer;
  HttpLimits limits;
  limits.timeout = patience;
  HttpRequest request = request_to(method, target);
  if (!body.empty()) request.headers.add("Content-Type", "application/json");
  request.body = std::move(body);
  if (!registry_auth.empty()) request.headers.add("X-Registry-Auth", registry_auth);
  const HttpCall call = client.request(std::move(request), limits,
                                       [&](Result<HttpResponse> got) { answer = std::move(got); });
  if (!loop.run_until([&] { return answer.has_value(); }, patience + std::chrono::seconds(5)))
    return fail(ErrorCode::kUnavailable, "the agent at " + socket_ + " does not answer");
  if (!*answer) return fail(explain(answer->error()));
  const HttpResponse& response = **answer;
  if (response.status / 100 != 2) return fail(refusal(target, response.status, response.body));
  return response.body;
}

Status AgentClient::read(const std::string& target, const std::function<void(ByteView)>& on_bytes,
                         const std::string& method) const {
  constexpr size_t kMaxRefusal = 64 * 1024;
  Loop loop;
  HttpClient client(loop, StreamAddress::local(socket_));
  std::optional<Status> ended;
  int status = 0;
  std::string refusal_body;
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [&](const HttpResponseHead& head) { status = head.status; };
  callbacks.on_data = [&](ByteView bytes) {
    if (status == 200)
      on_bytes(bytes);
    else if (refusal_body.size() < kMaxRefusal)
      refusal_body += as_text(bytes);
  };
  callbacks.on_end = [&](Status how) { ended = std::move(how); };
  const HttpCall call = client.stream(request_to(method, target), HttpLimits{}, callbacks);
  const auto unread = [] { return std::ferror(stdout) != 0 || std::ferror(stderr) != 0; };
  while (!loop.run_until([&] { return ended.has_value() || unread(); }, kForEver)) continue;
  if (!ended) {
    pollfd out{STDOUT_FILENO, 0, 0};
    if (poll(&out, 1, 0) <= 0 || (out.revents & POLLERR) == 0)
      return fail("the output cannot be written");
    std::_Exit(128 + SIGPIPE);  // as of `kith logs -f | head`
  }
  if (!*ended && status == 0) return fail(explain(ended->error()));
  if (status != 200) return fail(refusal(target, status, refusal_body));
  if (!*ended) return fail("the agent at " + socket_ + " went away");
  return {};
}

struct AgentClient::Held::Connection {
  Loop loop;
  HttpCall call;
  int status = 0;
  std::string received;
  std::optional<Status> ended;
};

bool AgentClient::Held::open() const {
  return connection && !connection->loop.run_until([this] { return connection->ended.has_value(); },
                                                   std::chrono::milliseconds(1));
}

Result<AgentClient::Held> AgentClient::hold(const std::string& target, std::string body) const {
  Held out{.connection = std::make_shared<Held::Connection>()};
  Held::Connection& own = *out.connection;
  HttpRequest request = request_to("POST", target);
  request.body = std::move(body);
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [&own](const HttpResponseHead& head) { own.status = head.status; };
  callbacks.on_data = [&own](ByteView bytes) {
    if (own.received.size() < kMaxLine) own.received += as_text(bytes);
  };
  callbacks.on_end = [&own](Status how) { own.ended = std::move(how); };
  own.call = HttpClient(own.loop, StreamAddress::local(socket_))
                 .stream(std::move(request), {.timeout = kPatience}, callbacks);
  const auto has_line = [&] { return own.status == 200 && own.received.ends_with('\n'); };
  (void)own.loop.run_until([&] { return own.ended || has_line(); }, kPatience);
  out.line = own.received;
  if (has_line()) return out;
  if (own.status != 0 && own.status != 200) return fail(refusal(target, own.status, own.received));
  if (own.ended && !*own.ended) return fail(explain(own.ended->error()));
  return fail(ErrorCode::kUnavailable, "the agent at " + socket_ + " does not answer");
}

Status AgentClient::follow(const std::string& target,
                           const std::function<void(std::string_view)>& on_line,
                           const std::string& method) const {
  std::string pending;
  return read(
      target,
      [&](ByteView bytes) {
        pending += as_text(bytes);
        for (size_t end = pending.find('\n'); end != pending.npos; end = pending.find('\n')) {
          on_line(std::string_view(pending).substr(0, end));
          pending.erase(0, end + 1);
        }
        if (pending.size() > kMaxLine) pending.clear();
      },
      method);
}

}  // namespace kith
