// A frame from a witness, with the lease message that it may carry.

#include "fuzz.h"
#include "lease/wire.h"
#include "state/witness_frames.h"

using namespace kith;
using fuzz::must;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto frame = witness::decode_frame({data, size});
  if (!frame) return 0;
  must(witness::decode_frame(witness::encode(*frame)) == frame);
  if (const auto* answer = std::get_if<witness::Answer>(&*frame))
    must(answer->store_fault.size() <= witness::kMaxText);
  if (const auto* lease = std::get_if<witness::LeaseFrame>(&*frame))
    if (const auto message = decode_lease_message(lease->message))
      must(decode_lease_message(encode(*message)).has_value());
  return 0;
}
