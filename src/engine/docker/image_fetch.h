#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "engine/docker/image_archive.h"
#include "io/http_client.h"
#include "io/loop.h"

namespace kith {

/// `name:tag` or `name@digest` as the two parts that a pull is asked for; no tag means `latest`.
[[nodiscard]] std::pair<std::string, std::string> image_parts(const std::string& image);

/// Another host's engine.
struct ImagePeer {
  std::string name;  ///< of its node
  HttpClient::Reach reach;
};

/// What an inspection of an image says; an empty id if it is none.
struct ImageFacts {
  std::string id;
  std::string name;     ///< one that a registry may know it by
  std::string content;  ///< when it was made, for what, and its layers; empty: not all is known
  uint64_t size = 0;
  /// Engines differ in what they call an image's id: containerd's store names it by its manifest.
  [[nodiscard]] bool same(const ImageFacts& other) const {
    return id == other.id || (!content.empty() && content == other.content);
  }
};

/// Brings one image from another host's engine to this one: asks the peers in turn whether they
/// have it, and pipes the archive from one engine to the other, unless that has the very same. What
/// arrived is the image that the peer named, by the id that the engine works out from its content,
/// or it does not count.
class ImageFetch {
 public:
  static constexpr size_t kMaxAsked = 64;
  /// An archive may have kMaxTimes the size that the peer states, and kMaxOver more. That size
  /// counts only one platform, and no tar headers.
  static constexpr uint64_t kMaxTimes = 16;
  static constexpr uint64_t kMaxOver = 64ull << 20;

  struct Patience {
    Duration answer = std::chrono::seconds(30);
    Duration silence = std::chrono::minutes(5);  ///< of a peer, or of the own engine
  };
  using Progress = std::function<void(const std::string& peer, uint32_t percent)>;
  /// The peer it came from. kNotFound: none of them has it; else, what went wrong with those that
  /// do.
  using Done = std::function<void(Result<std::string> from)>;

  /// `engine`: this host's; `prefix` of its paths, such as `/v1.41`. Callbacks are never called
  /// from inside the constructor, and `done` may destroy it.
  ImageFetch(Loop& loop, HttpClient engine, std::string prefix, std::string image,
             std::vector<ImagePeer> peers, const Patience& patience, Progress progress, Done done);
  ImageFetch(const ImageFetch&) = delete;
  ImageFetch& operator=(const ImageFetch&) = delete;

  /// Within `done`: what this host's engine calls the image. An ID may differ from the peer's.
  [[nodiscard]] const std::string& local_name() const { return local_name_; }
  /// Within `done`: the last peer's engine runs the image, but exports only a part of it.
  [[nodiscard]] bool partial() const { return contents_.state() == ImageArchive::State::kPartial; }

 private:
  void ask_next();
  void asked(const HttpResponse& answer);
  void transfer();
  void piece(ByteView bytes);
  void archive_ended(const Status& status);
  void loaded(const Result<HttpResponse>& answer);
  void verify();
  void look_here(std::function<void(const ImageFacts& here)> then);
  void not_exported();
  void next_after(const std::string& fault);
  void give_up_on_peer(std::string fault);
  [[nodiscard]] HttpClient peer_client() const;
  [[nodiscard]] const std::string& peer() const { return peers_[next_ - 1].name; }

  Loop& loop_;
  HttpClient engine_;
  std::string prefix_;
  std::string image_;
  std::string local_name_;
  std::vector<ImagePeer> peers_;
  Patience patience_;
  Progress progress_;
  Done done_;
  size_t next_ = 0;
  ImageFacts has_;  ///< as the peer says
  uint64_t received_ = 0;
  ImageArchive contents_;
  std::string fault_;  ///< of the last peer that has it
  HttpCall call_;
  HttpCall archive_;
  HttpCall load_;
};

}  // namespace kith
