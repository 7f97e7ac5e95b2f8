#include "node/store/liveness.h"

namespace kith {

Liveness liveness_of(const Member* member, const NodeId& self) {
  if (member == nullptr) return Liveness::kDead;
  if (member->id == self) return Liveness::kAlive;
  switch (member->state) {
    case MemberState::kAlive:
      return Liveness::kAlive;
    case MemberState::kSuspect:
      return Liveness::kSuspect;
    case MemberState::kDead:
      return Liveness::kDead;
    case MemberState::kLeft:
      return Liveness::kLeft;
  }
  return Liveness::kDead;
}

}  // namespace kith
