#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace kith {

/// Why this process cannot freeze containers or drop their packets, with the fix; empty if it can.
[[nodiscard]] std::string fence_fault();

/// Keeps a running container from having any effect, without its engine. All state is in the
/// kernel, so another process can lift the fence. Every step may be repeated.
class Fence {
 public:
  /// Nothing unless `pid` is a process of the container, in a control group that can be frozen.
  [[nodiscard]] static std::optional<Fence> of(uint32_t pid, const std::string& container);

  /// Freezes the container's own control group. That is quick, but the copier and `docker unpause`
  /// can undo it.
  [[nodiscard]] bool pause() const;
  /// Moves its processes into a frozen group below, which nobody else thaws.
  [[nodiscard]] bool confine() const;
  /// A frozen container's sockets would still send and accept. False on the host's own network.
  [[nodiscard]] bool drop_packets() const;

  [[nodiscard]] bool pass_packets() const;
  /// For the host's own network: drops the packets of the container's sockets, or ends that. It
  /// needs cgroup v2.
  [[nodiscard]] bool filter_sockets(bool drops) const;
  /// The host shuts down, so the container may have taken its stop signal when it is frozen.
  void expect_stop() const;
  [[nodiscard]] bool expects_stop() const;
  /// Only while its packets are dropped, and with the pid of its first process. If that has a stop
  /// signal waiting, or after `expect_stop`, it runs for kLongestStop, once per freeze. True
  /// meanwhile.
  [[nodiscard]] bool lets_stop() const;
  /// A container that was paused before stays paused.
  void thaw() const;

  [[nodiscard]] bool raised() const;
  /// In cgroup v1, a process that was sent SIGKILL ends only once it is thawed.
  [[nodiscard]] bool killed() const;

 private:
  Fence(uint32_t pid, std::string group, bool v1);
  [[nodiscard]] bool set_frozen(const std::string& group, bool frozen) const;
  [[nodiscard]] bool set_children_frozen(bool frozen) const;
  [[nodiscard]] bool filter(bool drops) const;
  void unpause() const;

  std::string process_;  ///< its folder in /proc
  std::string group_;
  bool v1_;
};

}  // namespace kith
