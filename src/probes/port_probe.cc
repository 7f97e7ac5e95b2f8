#include "probes/port_probe.h"

#include <utility>

namespace kith {
namespace {

/// An HTTP answer up to the first digit of its status.
constexpr size_t kStatusClassEnd = std::string_view("HTTP/1.1 2").size();

}  // namespace

PortProbe::PortProbe(Loop& loop, const Endpoint& to, PortAnswer enough,
                     std::function<void(PortAnswer)> done)
    : done_(std::move(done)), limit_(loop, [this] { finish(); }) {
  connecting_ = connect(loop, StreamAddress::at(to), kConnectLimit,
                        [this, enough](Result<ByteStream> stream) {
                          connected_ = stream.has_value();
                          if (!connected_ || enough <= PortAnswer::kAccepts) return finish();
                          ask(std::move(*stream));
                        });
}

void PortProbe::ask(ByteStream stream) {
  stream_ = std::move(stream);
  limit_.start(kAnswerLimit);
  StreamHandlers handlers;
  handlers.on_data = [this](ByteView bytes) {
    received_ += as_text(bytes).substr(0, kStatusClassEnd - received_.size());
    if (received_.size() == kStatusClassEnd || !received_.starts_with('H')) finish();
  };
  handlers.on_end = [this] { finish(); };
  handlers.on_close = [this](const Error&) { finish(); };
  stream_.start(std::move(handlers));
  // Without a Host header, which Redis would log as an attack.
  stream_.write("GET / HTTP/1.0\r\nUser-Agent: kith-drill\r\n\r\n");
}

void PortProbe::finish() {
  using enum PortAnswer;
  const bool serves = received_.size() == kStatusClassEnd && received_.starts_with("HTTP/") &&
                      received_.back() != '5';
  const PortAnswer answer = serves               ? kServes
                            : !received_.empty() ? kSpeaks
                            : connected_         ? kAccepts
                                                 : kClosed;
  const auto done = std::move(done_);
  limit_.stop();
  stream_ = {};
  done(answer);
}

}  // namespace kith
