#pragma once

#include <functional>
#include <list>
#include <string>
#include <vector>

#include "fake_copiers.h"
#include "fake_restores.h"
#include "projects/operations/steps.h"

namespace kith::sim {

/// The containers that Docker Compose has made of a project on one host.
struct FakeCompose {
  bool runs = false;
  bool restarts = false;  ///< their restart policy starts them at a boot
  bool retired = false;
};

/// Performs the calls of operations as agent/operation_calls does, and the edits of clients. Every
/// host has every image, since a standby counts only if it has confirmed that.
class FakeCalls final : public Checker {
 public:
  using Reply = FakeRestores::Reply;

  FakeCalls(World& world, FakeCopiers& copiers);

  /// `reply` is not called if the agent ends first.
  void submit(size_t host, Edit edit, Reply reply);
  [[nodiscard]] bool serves_client(size_t host) const { return clients_[host] != 0; }
  /// Calls `done` every 50 ms until it is true.
  void until(std::function<bool()> done) { polls_.push_back(std::move(done)); }

  void stepped(World& world, size_t host) override;
  void now_and_then(World& world) override;

  /// When an agent makes a call.
  std::function<void(size_t host, const op::Action&)> called = [](auto&&...) {};
  /// When the call has had its effect, and the answer is on its way.
  std::function<void(size_t host, const op::Action&, const Result<std::string>&)> performed =
      [](auto&&...) {};
  std::vector<FakeCompose> compose;  ///< by host
  FakeRestores restores;

 private:
  using Work = std::function<void(const Reply&)>;

  void run(size_t host, const OperationCall& call);
  void provide_image(size_t host, const ImageCommand& command);
  void request(size_t from, size_t to, Duration patience, Work work, Reply reply);
  void move(size_t host, const op::RequestMove& move, const Reply& reply);
  [[nodiscard]] PortAnswer probe(size_t host) const;
  [[nodiscard]] Result<std::string> work_locally(size_t host, const op::LocalWork& work);

  World& world_;
  std::vector<size_t> clients_;  ///< by host: edits that are not answered yet
  std::list<std::function<bool()>> polls_;
};

}  // namespace kith::sim
