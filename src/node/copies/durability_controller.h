#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "node/controller.h"

namespace kith {

/// After a blackout, any majority of the voters starts the copy that its stored records name. This
/// publishes what this host fails to store, and stops a set while such a majority would start an
/// outdated copy: src/node/copies/README.md, "A voter that cannot write".
class DurabilityController final : public Controller {
 public:
  static constexpr Duration kProbeEvery = std::chrono::seconds(10);
  static constexpr Duration kHangsAfter = std::chrono::seconds(15);

  DurabilityController(Context& ctx, const LocalLeases& leases) : ctx_(ctx), leases_(leases) {}

  void reconcile(Now now) override;
  void advance(Now now) override;
  [[nodiscard]] Instant next_deadline() const override { return due_; }
  void amend(Situation& situation) const override;
  [[nodiscard]] Result<Reason> hold_start(StartTask& start) override;
  [[nodiscard]] std::string explain(const ServiceDoc& service, bool waits) const override;
  void describe(NodeInfo& info) override;
  void report(StatusReport& report) const override;

 private:
  /// The hosts whose copies of one set may start without a user.
  struct Startable {
    NodeId primary;
    std::set<NodeId> standbys;
    bool operator==(const Startable&) const = default;
  };

  using Sets = std::map<std::string, Startable>;  ///< by CopySet::name

  void probe(Instant now);
  [[nodiscard]] std::vector<std::string> unstored(const Sets& stored) const;
  /// Whether the set's records are known to a majority only once a witness has stored them.
  [[nodiscard]] bool awaits_witness(const CopySet* set) const;
  /// Why the set may not run on its host.
  [[nodiscard]] Reason objection(const CopySet* set) const;

  Context& ctx_;
  const LocalLeases& leases_;
  Sets known_;
  Sets stored_;                       ///< when all that was known was last on disk
  std::map<NodeId, Sets> deposited_;  ///< the same for each witness, which cannot tell
  Instant due_ = kNever;              ///< the next probe, or the timeout of this one
  bool probing_ = false;
  std::string probe_fault_;
  std::string fault_;                  ///< as its info says
  std::vector<std::string> unstored_;  ///< likewise
};

}  // namespace kith
