#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "node/edits/edit.h"
#include "node/peers/invitations.h"
#include "state/witness_frames.h"

namespace kith {

/// Turns the tokens that this node has issued into documents of witnesses.
class WitnessEnrolment {
 public:
  struct Token {
    ClusterKey key;
    Endpoint address;  ///< to dial; its host may be empty
  };

  WitnessEnrolment(Context& ctx, Invitations& invitations) : ctx_(ctx), invitations_(invitations) {}

  /// Also the spent ones, so that a witness learns why it is refused.
  [[nodiscard]] std::vector<Token> tokens(Now now) const;
  [[nodiscard]] bool has_news() { return invitations_.take_news(); }
  /// Goes one step on with a witness that has shown the token. Nothing: call it again later.
  [[nodiscard]] std::optional<witness::Enrolment> advance(const ClusterKey& token,
                                                          const NodeId& node,
                                                          const witness::Hello& hello, Now now);
  /// The witness has used its link key, so the token ends.
  void confirm(const WitnessDoc& doc);

 private:
  /// Empty if it may be enrolled.
  [[nodiscard]] std::string objection(const NodeId& node) const;
  [[nodiscard]] std::string free_name(const std::string& wanted) const;
  [[nodiscard]] ClusterKey draw(const char* purpose, const ClusterKey& token) const;
  void submit(uint64_t id, Edit edit);

  Context& ctx_;
  Invitations& invitations_;
  std::set<uint64_t> editing_;  ///< by WitnessDoc::id
};

}  // namespace kith
