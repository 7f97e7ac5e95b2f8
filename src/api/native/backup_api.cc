#include "api/native/backup_api.h"

#include <deque>
#include <istream>

#include "api/error.h"
#include "api/exchange.h"
#include "base/json.h"
#include "io/worker.h"

namespace kith {
namespace {

/// Not zero: before version 1.45, libuv runs such a timer again without reading any socket.
constexpr Duration kPause = std::chrono::milliseconds(1);

}  // namespace

/// Does one piece of work per iteration of the loop.
class BackupApi::Download {
 public:
  Download(BackupApi& owner, ExchangePtr exchange, BackupSnapshot snapshot)
      : owner_(owner),
        exchange_(std::move(exchange)),
        writer_(std::move(snapshot), owner.cluster_.backup_keys().front()),
        next_(owner.loop_, [this] { step(); }) {
    exchange_->on_drain([this] { next_.start(kPause); });
    exchange_->on_abort([this](bool gone) {
      if (gone) next_.start(kPause);
    });
    next_.start(kPause);
  }

 private:
  void step() {
    if (!exchange_->open()) return destroy();
    if (!exchange_->answered()) {
      if (const auto size = writer_.measure()) send_head(*size);
      return next_.start(kPause);
    }
    const std::string piece = exchange_->request().method == "HEAD" ? "" : writer_.next();
    if (piece.empty()) {
      exchange_->end_raw(false);
      return destroy();
    }
    if (exchange_->write_raw(as_bytes(piece))) next_.start(kPause);
  }

  void send_head(size_t size) {
    const HttpHeaders headers = {{"Content-Type", "text/plain"},
                                 {"Content-Length", std::to_string(size)},
                                 {"Connection", "close"}};
    exchange_->write_raw(as_bytes(format_response_head(200, {}, headers)));
  }

  void destroy() { owner_.downloads_.erase(exchange_.get()); }

  BackupApi& owner_;
  ExchangePtr exchange_;
  BackupWriter writer_;
  Timer next_;
};

/// A request body in blocks. Growing never copies it, and reading frees it.
class BackupApi::Upload : public std::streambuf {
 public:
  /// False, and nothing is kept, once the body exceeds the limit.
  bool append(ByteView bytes) {
    constexpr size_t kBlock = size_t{1} << 20;
    size_ += bytes.size();
    if (size_ > kMaxBackupBytes) {
      blocks_.clear();
      return false;
    }
    if (bytes.empty()) return true;
    if (blocks_.empty() || blocks_.back().size() + bytes.size() > kBlock)
      blocks_.emplace_back().reserve(kBlock);
    blocks_.back() += as_text(bytes);
    return true;
  }

  /// Takes seconds for a large backup.
  Result<Backup> open(std::vector<ClusterKey> keys) {
    std::istream input(this);
    Json posted = Json::parse(input, nullptr, false);
    if (const std::string text = text_of(member(posted, "key")); !text.empty()) {
      const auto key = ClusterKey::parse(text);
      if (!key) return fail(key.error());
      keys.push_back(*key);
    }
    std::string file = text_of(member(posted, "backup"));
    posted = nullptr;
    return open_backup(std::move(file), keys);
  }

 private:
  int_type underflow() override {
    if (blocks_.empty()) return traits_type::eof();
    current_ = std::move(blocks_.front());
    blocks_.pop_front();
    setg(current_.data(), current_.data(), current_.data() + current_.size());
    return traits_type::to_int_type(current_.front());
  }

  std::deque<std::string> blocks_;
  std::string current_;
  size_t size_ = 0;
};

BackupApi::BackupApi(Loop& loop, Cluster& cluster) : loop_(loop), cluster_(cluster) {}
BackupApi::~BackupApi() = default;

void BackupApi::backup(const ExchangePtr& exchange) {
  BackupSnapshot snapshot = cluster_.backup();
  if (!snapshot.complete)
    return exchange->send_error(409,
                                "this agent lacks documents of a newer format, so its backup would "
                                "be incomplete. Run `kith backup` on an upgraded host");
  downloads_[exchange.get()] = std::make_unique<Download>(*this, exchange, std::move(snapshot));
}

void BackupApi::restore(const ExchangePtr& exchange, const Cluster::RestoreChoice& choice) {
  const auto too_large = [exchange] {
    exchange->send_error(413, "the request body is too large: a backup has at most " +
                                  std::to_string(kMaxBackupBytes) + " bytes");
  };
  if (exchange->request().content_length.value_or(0) > kMaxBackupBytes) return too_large();
  const auto upload = std::make_shared<Upload>();
  exchange->stream(
      [upload, too_large](ByteView bytes) {
        if (!upload->append(bytes)) too_large();
      },
      [this, exchange, upload, choice] {
        if (!exchange->answered()) decode(exchange, upload, choice);
      });
}

void BackupApi::decode(const ExchangePtr& exchange, std::shared_ptr<Upload> upload,
                       const Cluster::RestoreChoice& choice) {
  if (!decoder_) decoder_ = std::make_unique<Worker>(loop_);
  // The worker's thread destroys what a job captures, so a job does not own its exchange.
  const bool queued = decoder_->submit(
      [body = std::move(upload), keys = cluster_.backup_keys()] { return body->open(keys); },
      [this, choice](Result<Backup> contents) {
        const ExchangePtr client = std::move(decoding_.front());
        decoding_.pop_front();
        if (!contents) return refuse_with(client, contents.error());
        cluster_.restore(std::move(*contents), choice, [client](const Result<std::string>& steps) {
          if (!steps) return refuse_with(client, steps.error());
          client->send(200, {{"Content-Type", "text/plain; charset=utf-8"}}, *steps);
        });
      });
  if (!queued) return exchange->send_error(503, "too many restores are waiting; try again");
  decoding_.push_back(exchange);
}

}  // namespace kith
