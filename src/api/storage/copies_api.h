#pragma once

#include <string>
#include <vector>

#include "api/storage/storage_api.h"

namespace kith {

/// The routes that move a slot with its data, and that verify copies: docs/reference/http-api.md.
class CopiesApi {
 public:
  CopiesApi(Cluster& cluster, Forward forward) : cluster_(cluster), forward_(std::move(forward)) {}

  /// Of a slot that moves by a change of its home.
  void move(const ExchangePtr& exchange, const SlotKey& slot, const NodeEntry& to, bool no_copy,
            std::vector<std::string> binds);
  /// Which writes that move would discard. It changes nothing.
  void preview(const ExchangePtr& exchange, const SlotKey& slot, const NodeId& to, bool no_copy);
  /// How the slot's last move with data is doing.
  void progress(const ExchangePtr& exchange, const SlotKey& slot);
  /// Begins a comparison, or with the `number` that this gave, tells how that is doing.
  void verify(const ExchangePtr& exchange, const std::string& name, std::optional<uint64_t> number);

 private:
  [[nodiscard]] std::string name_of(const NodeId& node) const;
  [[nodiscard]] bool is_up(const NodeId& node) const;

  Cluster& cluster_;
  Forward forward_;
};

}  // namespace kith
