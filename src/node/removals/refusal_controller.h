#pragma once

#include <string>
#include <vector>

#include "node/controller.h"
#include "report/entries.h"

namespace kith {

/// Decides what becomes of a document that a peer refuses because it may have removed it long ago
/// (DocStore::refusal). What runs stays, with all that it needs. The rest is held back, so that a
/// host that returns does not start a service that was removed. Status reports both.
class RefusalController final : public Controller {
 public:
  RefusalController(Context& ctx, const LocalTasks& tasks) : ctx_(ctx), tasks_(tasks) {}

  void before_pass(Now now) override;
  /// A service is neither started nor stopped until its refusal is decided.
  void amend(Situation& situation) const override;
  void report(StatusReport& report) const override;

 private:
  enum class Use : uint8_t { kUnknown, kUsed, kUnused };

  [[nodiscard]] Use use_of(const std::string& key, Now now) const;
  [[nodiscard]] bool runs(const std::string& service) const;
  [[nodiscard]] bool keeps_a_service() const;

  Context& ctx_;
  const LocalTasks& tasks_;
};

/// The users' objects that are in force here, although another host refuses them.
[[nodiscard]] std::vector<ConflictEntry> refused_objects(const Context& ctx);

}  // namespace kith
