#pragma once

#include <set>
#include <string>

#include "node/context.h"
#include "node/store/catalog.h"
#include "node/store/compatibility.h"
#include "store/doc_store.h"
#include "store/observed_store.h"

namespace kith {

/// This node's copy of the replicated state. Every change goes through it, and is then staged for
/// the disk, gossiped, decoded into the catalog, and told to the controllers.
class Replica {
 public:
  /// Takes the documents out of `setup.loaded`. `ctx` is not used before the first change.
  Replica(Context& ctx, NodeSetup& setup, const Keys& keys);

  [[nodiscard]] const DocStore& docs() const { return docs_; }
  [[nodiscard]] const ObservedStore& observed() const { return observed_; }
  [[nodiscard]] const Catalog& catalog() const { return catalog_; }
  [[nodiscard]] Compatibility& compatibility() { return compatibility_; }
  [[nodiscard]] Catalog::News take_news() { return catalog_.take_news(); }

  /// Calls `change(DocStore&, DocEffects&)` and carries out its effects.
  template <class Change>
  void change_documents(Now now, Change change) {
    DocEffects effects;
    change(docs_, effects);
    apply(effects, now);
  }
  /// Calls `change(ObservedStore&, ObservedEffects&)` and carries out its effects.
  template <class Change>
  void change_records(Now now, Change change) {
    ObservedEffects effects;
    change(observed_, effects);
    apply(effects, now);
  }
  void merge(Document document, Now now);
  /// A record of this node.
  void publish(const std::string& key, Bytes body, Now now);
  /// Decodes a document again, since the keyring decides which roster entries count.
  void document_changed(const std::string& key, Now now);
  /// Forgets a node's records and its last signed alive.
  void drop_node(const NodeId& node, Now now);
  void see_witness(const NodeId& node, WitnessSight sight) {
    if (catalog_.see_witness(node, std::move(sight))) ctx_.pass.request();
  }
  void hide(const NodeId& node) { catalog_.hide(node); }
  void collect_garbage(Now now);

  [[nodiscard]] bool was_removed(const NodeId& node) const;
  /// It has a mark of removal (state/removed_node.h), so nothing that it says counts.
  [[nodiscard]] bool marked_removed(const NodeId& node) const { return marked_.contains(node); }

 private:
  void apply(DocEffects& effects, Now now);
  void apply(const ObservedEffects& effects, Now now);
  void removed(const NodeId& node, const std::string& name, Now now);
  void take_mark(const NodeId& node, Now now);
  void keep_mesh(const NodeId& node, ByteView body);
  void rollout_changed(const std::string& key, const std::string& name, Now now);
  void note_task(const TaskRecord* before, const TaskRecord& after, Now now);

  Context& ctx_;
  DocStore docs_;
  ObservedStore observed_;
  Catalog catalog_;
  Compatibility compatibility_;
  std::set<NodeId> marked_;
};

}  // namespace kith
