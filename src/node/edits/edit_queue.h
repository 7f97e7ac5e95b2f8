#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node/context.h"
#include "node/edits/edit.h"
#include "node/edits/receipts.h"

namespace kith {

class RestoreJob;

/// Holds back the edits that need something first, as the first majority service needs voters.
class EditGate {
 public:
  struct Opened {
    std::optional<Edit> first;  ///< to be made before those that waited
  };

  virtual ~EditGate() = default;
  [[nodiscard]] virtual bool blocks(const Edit& edit) const = 0;
  /// An edit has begun to wait, and no other did.
  virtual void begin_opening(Now now) = 0;
  /// Called while edits wait. Nothing: they wait on. An error refuses them.
  [[nodiscard]] virtual std::optional<Result<Opened>> poll(Now now) = 0;
  [[nodiscard]] virtual Instant next_poll() const = 0;
};

/// The changes to documents that begin on this node, from the request to its answer.
class EditQueue {
 public:
  static constexpr size_t kMaxQueuedEdits = 256;
  using Done = std::function<void(bool made)>;
  using Answered = std::function<void(const Result<std::string>& outcome)>;

  explicit EditQueue(Context& ctx) : ctx_(ctx) {}

  void set_gate(EditGate& gate) { gate_ = &gate; }

  /// EditDone follows. Zero: too many wait. An edit with `done` is the node's own: it is answered
  /// as soon as it is on disk, without waiting for a peer.
  uint64_t submit(Edit edit, Done done = {});
  /// The node's own edit, for a caller that needs its result or the reason for its refusal.
  uint64_t ask(Edit edit, Answered answered);
  /// What would become of each if all were made now, one after the other. Nothing changes.
  [[nodiscard]] std::vector<Status> rehearse(const std::vector<Edit>& edits, Now now);
  [[nodiscard]] bool queued() const { return !edits_.empty(); }

  // A peer has the documents of some edits.
  void acked(uint64_t nonce) { received(receipts_.acked(nonce)); }
  void fetched(const std::set<std::string, std::less<>>& keys, Instant begun) {
    received(receipts_.fetched(keys, begun));
  }

  void advance(Now now);
  [[nodiscard]] Instant next_deadline() const;

 private:
  struct PendingEdit {
    uint64_t id = 0;  ///< 0: nobody waits for it
    Edit edit;
    bool network_first = false;  ///< another edit had to come first, and has
    bool voters_first = false;
  };
  struct EditInFlight {
    uint64_t persist = 0;
    uint64_t edit = 0;
    std::vector<Document> documents;
    std::string result;
    std::optional<SharedRing> ring;
    std::shared_ptr<RestoreJob> restore = {};
  };

  [[nodiscard]] bool blocked(const Edit& edit) const {
    return gate_ != nullptr && gate_->blocks(edit);
  }
  void await_voters(PendingEdit pending, Now now);
  void poll_gate(Now now);
  void run_edits(Now now);
  [[nodiscard]] Status prepare(Result<Drafted> drafted, EditInFlight& flight, StoreBatch& batch,
                               Now now);
  void edit_keys(uint64_t edit, const KeyEdit& keys, Now now);
  /// A restore is in flight and does not wait for the disk.
  [[nodiscard]] bool restore_due() const {
    return editing_ && editing_->restore && editing_->persist == 0;
  }
  void continue_restore(Now now);
  void begin_flight(EditInFlight flight);
  EditInFlight end_flight();
  void commit(StoreBatch batch);
  void finish_edit(const Status& status, Now now);
  void await_receipt(uint64_t edit, std::string result, const std::vector<DocNews>& documents,
                     Now now);
  void received(std::vector<Receipts::Waiting> edits);
  void answer(uint64_t edit, Result<std::string> outcome);

  Context& ctx_;
  EditGate* gate_ = nullptr;
  uint64_t next_edit_ = 1;
  std::deque<PendingEdit> edits_;
  std::vector<PendingEdit> awaiting_voters_;
  std::optional<EditInFlight> editing_;
  std::map<uint64_t, Answered> own_;  ///< by edit
  Receipts receipts_;
};

}  // namespace kith
