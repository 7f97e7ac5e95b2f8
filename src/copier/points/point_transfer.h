#pragma once

// A restore reads a point from the host that has it, which may be this one. It sends the hashes of
// the blocks that it has, and gets those that differ.

#include "copier/copy_host.h"

namespace kith::copier {

/// The most that one request asks for.
constexpr size_t kMaxPointPieces = 1024;
constexpr size_t kMaxPointPiece = 4 * kChunk;

/// Answers the requests of one connection.
class PointServer final : public OpSink {
 public:
  explicit PointServer(Points& points) : points_(points) {}

  /// A kHashes for each piece of a file that the next request is for: its `path`, `offset` and
  /// `length`, and the hashes of the asker's blocks there.
  [[nodiscard]] Status put(const Op& op) override;
  /// `request`: a kPoint. Without `items`, the answer has those of the point. Without pieces, `out`
  /// gets the names at and around the path `text`. Otherwise it gets each block that differs, with
  /// the number of its piece as the path, and a kKeep for each piece that is lost.
  [[nodiscard]] Result<Message> answer(const Message& request, OpSink& out);

 private:
  struct Piece {
    Op op;
    Hashes hashes;
  };

  Points& points_;
  std::pair<StorageItem, uint64_t> viewed_;
  std::unique_ptr<PointView> view_;
  std::vector<Piece> pieces_;
};

/// Until the connection ends. Only the primary of an item gets its points.
void serve_points(CopyHost& host, Wire& wire, Message request);

class PointClient {
 public:
  PointClient(CopyHost& host, Session& session, const PointRef& point)
      : host_(host), session_(session), point_(point) {}

  /// Gives the point's items.
  [[nodiscard]] Result<Items> open();
  /// As in PointServer.
  [[nodiscard]] Status put(const Op& piece);
  [[nodiscard]] Status ask(const StorageItem& item, const std::string& below, OpSink& sink);
  [[nodiscard]] int64_t time() const { return point_.at; }

 private:
  [[nodiscard]] Result<Message> ask(const Message& request, OpSink& sink);

  CopyHost& host_;
  Session& session_;
  PointRef point_;
  std::optional<PointServer> own_;
  std::optional<Wire> wire_;
};

}  // namespace kith::copier
