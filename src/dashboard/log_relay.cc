#include "dashboard/log_relay.h"

#include <utility>

#include "base/json.h"
#include "dashboard/http_reply.h"

namespace kith {
namespace {

constexpr Duration kLoginCheckInterval = std::chrono::seconds(1);
constexpr uint64_t kMaxTail = 1000;

}  // namespace

void LogRelay::open(const ExchangePtr& exchange, HttpClient agent, const std::string& source) {
  const auto tail = number_parameter(exchange, "tail", 0, kMaxTail);
  if (!tail) return send_refusal(exchange, tail.error());
  if (streams_.size() >= kMaxStreams)
    return send_refusal(exchange, {503, std::to_string(kMaxStreams) +
                                            " logs are open on this host already; close one"});
  const auto stream = streams_.insert(streams_.end(), Stream{exchange});
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [stream](const HttpResponseHead& head) {
    stream->status = head.status;
    if (head.status != 200) return;
    HttpHeaders headers = private_headers();
    headers.add("Content-Type", head.headers.get("Content-Type"));
    headers.add("X-Accel-Buffering", "no");  // else nginx holds lines back
    stream->exchange->begin(200, std::move(headers));
  };
  callbacks.on_data = [stream](ByteView bytes) {
    if (stream->status != 200)
      stream->refusal += as_text(bytes);
    else if (!stream->exchange->write(bytes))
      stream->call.pause();
  };
  callbacks.on_end = [this, stream](const Status& status) {
    if (stream->status != 200)
      send_refusal(stream->exchange, status ? ApiError{stream->status, message_in(stream->refusal)}
                                            : to_api_error(status.error()));
    else if (status)
      stream->exchange->end();
    close(stream);
  };
  stream->call = agent.stream(
      {"GET",
       source + "&stdout=1&stderr=1&follow=1&timestamps=1&tail=" + std::to_string(*tail),
       {{"Host", "kith"}},
       {}},
      {}, std::move(callbacks));
  exchange->on_drain([stream] { stream->call.resume(); });
  // It may come from within a write, so the stream is only marked here.
  exchange->on_abort([this, stream](bool) {
    stream->call.cancel();
    stream->abandoned = true;
    check_.start({});
  });
  if (!check_.active()) check_.start(kLoginCheckInterval);
}

/// Letting go of an unfinished exchange cuts its connection.
void LogRelay::close(std::list<Stream>::iterator stream) {
  stream->exchange->on_abort({});
  stream->exchange->on_drain({});
  streams_.erase(stream);
}

void LogRelay::check() {
  for (auto next = streams_.begin(); next != streams_.end();) {
    const auto stream = next++;
    if (stream->abandoned || !allowed_(stream->exchange->request())) close(stream);
  }
  if (!streams_.empty()) check_.start(kLoginCheckInterval);
}

LogRelay::~LogRelay() {
  while (!streams_.empty()) close(streams_.begin());
}

}  // namespace kith
