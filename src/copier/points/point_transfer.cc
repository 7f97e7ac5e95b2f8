#include "copier/points/point_transfer.h"

#include <algorithm>

#include "state/in_place.h"

namespace kith::copier {

Status PointServer::put(const Op& op) {
  if (op.kind != Op::Kind::kHashes || pieces_.size() >= kMaxPointPieces ||
      op.length > kMaxPointPiece)
    return fail(ErrorCode::kInvalid, "damaged copy data: a request for a restore point");
  pieces_.push_back({op, unpacked(op.bytes)});
  pieces_.back().op.bytes = {};
  return {};
}

Result<Message> PointServer::answer(const Message& request, OpSink& out) {
  const auto at = static_cast<int64_t>(request.round);
  Message done{Message::Kind::kDone};
  if (request.items.empty()) {
    auto items = points_.items_of(at);
    if (!items) return fail(items.error());
    done.items = std::move(*items);
    return done;
  }
  if (const std::pair wanted(request.items.front(), request.round); !view_ || viewed_ != wanted) {
    auto view = points_.view(wanted.first, at);
    if (!view) return fail(view.error());
    view_ = std::move(*view);
    viewed_ = wanted;
  }
  const std::vector<Piece> pieces = std::exchange(pieces_, {});
  Status sent = pieces.empty() ? view_->list(request.text, out) : Status{};
  Bytes content;
  std::string lost;
  for (size_t i = 0; i < pieces.size() && sent; ++i) {
    const auto& [piece, hashes] = pieces[i];
    content.resize(piece.length);
    if (piece.path != lost)
      if (const Status read = view_->read(piece.path, piece.offset, content); !read) {
        if (read.error().code != ErrorCode::kNotFound) return fail(read.error());
        lost = piece.path;
      }
    if (piece.path == lost) {
      sent = out.put({.kind = Op::Kind::kKeep, .path = std::to_string(i)});
      continue;
    }
    for (size_t block = 0; block * kBlock < content.size() && sent; ++block) {
      const ByteView data = ByteView(content).subspan(
          block * kBlock, std::min(kBlock, content.size() - block * kBlock));
      if (block < hashes.size() && hash_of(data, request.round) == hashes[block]) continue;
      const bool has_data = std::ranges::any_of(data, std::identity());
      sent = out.put({.kind = has_data ? Op::Kind::kData : Op::Kind::kZero,
                      .path = std::to_string(i),
                      .offset = block * kBlock,
                      .length = data.size(),
                      .bytes = has_data ? data : ByteView{}});
    }
  }
  if (!sent) return fail(sent.error());
  return done;
}

void serve_points(CopyHost& host, Wire& wire, Message request) {
  PointServer server(host.points);
  // The owner may have deleted some items of the point since.
  for (uint64_t allowed = 0;;) {
    const auto is_peers = [&](StorageItem item) {
      // The anchor of its unit outlasts a removed project.
      if (is_definition(item) && host.links.source_of(item).from.none())
        item.name.resize(item.name.find('.') + 1);
      return host.links.source_of(item).from == wire.peer();
    };
    if (request.round != allowed &&
        std::ranges::any_of(
            host.points.items_of(static_cast<int64_t>(request.round)).value_or(Items{}), is_peers))
      allowed = request.round;
    const auto answer = !request.items.empty() && request.round != allowed
                            ? fail("it is no longer a standby of this host")
                            : server.answer(request, wire);
    if (!answer) return wire.refuse(answer.error());
    auto next = wire.send(*answer) ? wire.receive(&server) : fail("the connection has ended");
    if (!next || next->kind != Message::Kind::kPoint) return;
    request = std::move(*next);
  }
}

Result<Items> PointClient::open() {
  const Credentials credentials = host_.links.credentials();
  if (point_.host == credentials.identity.id()) {
    own_.emplace(host_.points);
  } else {
    const auto address = host_.links.address_of(point_.host);
    if (!address) return fail("the host with the restore point is no standby of this one");
    if (Status reached = wire_.emplace(session_, credentials).connect(*address, point_.host);
        !reached)
      return fail("the standby with the restore point does not answer: " + reached.error().message);
  }
  OpCallback unheard;
  const auto answer =
      ask({.kind = Message::Kind::kPoint, .round = static_cast<uint64_t>(point_.at)}, unheard);
  if (!answer) return fail(answer.error());
  return answer->items;
}

Status PointClient::put(const Op& piece) {
  return own_ ? own_->put(piece) : wire_->put(piece);
}

Result<Message> PointClient::ask(const Message& request, OpSink& sink) {
  if (Status wanted = session_.check(); !wanted) return fail(wanted.error());
  return own_ ? own_->answer(request, sink) : wire_->ask(request, Message::Kind::kDone, &sink);
}

Status PointClient::ask(const StorageItem& item, const std::string& below, OpSink& sink) {
  Message request{.kind = Message::Kind::kPoint, .text = below, .items = {item}};
  request.round = static_cast<uint64_t>(point_.at);
  request.whiteouts.resize(1);  // so that the wire passes them
  const auto answer = ask(request, sink);
  return answer ? Status{} : fail(answer.error().code, item.text() + ": " + answer.error().message);
}

}  // namespace kith::copier
