// Once faults have ended, all hold equal documents; what was acknowledged is there, or something
// later is. An edit is on disk before it is acknowledged, and nothing older takes its place there.

#include <algorithm>
#include <map>
#include <set>
#include <string_view>

#include "checker.h"
#include "state/rollout_doc.h"
#include "world.h"

namespace kith::sim {
namespace {

constexpr Duration kDocumentsSpread = std::chrono::seconds(30);
constexpr Duration kNote = std::chrono::seconds(5);

/// The keys of which two stores hold different versions, a space before each.
std::string unlike(const DocStore& a, const DocStore& b) {
  std::set<std::string> keys;
  for (const auto& [one, other] : {std::pair(&a, &b), std::pair(&b, &a)})
    for (const Document* document : one->list("")) {
      const auto theirs = other->find_any(document->key);
      if (theirs == nullptr || theirs->version != document->version) keys.insert(document->key);
    }
  std::string text;
  for (const std::string& key : keys) text += " " + key;
  return text.empty() ? " in what was deleted" : text;
}

class DocumentChecker final : public Checker {
 public:
  DocumentChecker() : Checker("documents") {}

  void acknowledged(World& world, size_t host, const Document& document) override {
    DocVersion& last = acknowledged_[document.key];
    last = std::max(last, document.version);
    const SimHost& at = world.host(host);
    // A later one from elsewhere may have won meanwhile, and need not be on disk yet.
    if (document.version.author != at.id()) return;
    const auto stored = at.disk().version_of(document.key);
    // So may the edit itself, which its host has stamped again to win against a namesake.
    const std::vector<Ancestor>& past = document.ancestors;
    const bool restated = stored && past.size() >= 2 && past[0].content_hash == 0 &&
                          past[1].stamp == stored->stamp &&
                          past[1].content_hash == stored->content_hash;
    expect(world, "acknowledged edits on disk", restated || (stored && *stored >= document.version),
           [&] {
             return at.name() + " acknowledged an edit of " + document.key +
                    " that is not on its disk";
           });
  }

  // What was acknowledged there and had come to no other disk is lost with it, and may be.
  void disk_lost(World& world, size_t host) override {
    for (auto& [key, version] : acknowledged_) {
      DocVersion elsewhere;
      for (size_t i = 0; i < world.size(); ++i) {
        const auto stored = world.host(i).disk().version_of(key);
        if (i != host && stored) elsewhere = std::max(elsewhere, *stored);
      }
      version = std::min(version, elsewhere);
    }
  }

  void persisted(World& world, size_t host, const StoreBatch& batch) override {
    const SimHost& at = world.host(host);
    if (at.is_clone()) return;
    std::map<std::string_view, const Bytes*> rows;  // of one transaction the last of each counts
    for (const StoreBatch::Row& row : batch.documents) rows[row.key] = &row.envelope;
    for (const auto& [key, envelope] : rows) {
      if (!service_of_rollout(key).empty()) continue;  // joined: of two none is the older
      const auto document = decoded(at.pool.get(), decode_document, *envelope);
      expect(world, "rows written", document && document->version >= at.disk().version_of(key),
             [&] {
               return at.name() + " overwrote " + std::string(key) +
                      " on its disk with something older";
             });
    }
  }

  void now_and_then(World& world) override {
    if (world.settled_since() == kNever || world.now() - world.settled_since() <= kDocumentsSpread)
      return;
    const std::vector<size_t> live = world.live();
    for (const size_t i : live) {
      const DocStore& docs = world.host(i).node().documents();
      const bool equal = docs.root() == world.host(live[0]).node().documents().root();
      if (equal) unequal_since_.erase(i);
      // Nobody edits, but an update that goes on is still noted, one slot after the other.
      const bool young =
          !equal && world.now() - unequal_since_.try_emplace(i, world.now()).first->second <= kNote;
      expect(world, "stores compared", equal || young, [&] {
        return "documents of " + world.host(i).name() + " and " + world.host(live[0]).name() +
               " differ for good:" + unlike(docs, world.host(live[0]).node().documents());
      });
      if (equal && i != live[0]) continue;
      for (const auto& [key, version] : acknowledged_) {
        const auto document = docs.find_any(key);
        expect(world, "acknowledged edits found again",
               version == DocVersion{} || (document != nullptr && document->version >= version),
               [&] { return world.host(i).name() + " lost an acknowledged edit of " + key; });
      }
    }
  }

 private:
  std::map<size_t, Instant> unequal_since_;
  std::map<std::string, DocVersion> acknowledged_;
};

}  // namespace

std::unique_ptr<Checker> check_documents() {
  return std::make_unique<DocumentChecker>();
}

}  // namespace kith::sim
