#include "state/shared_writer.h"

#include "base/hash.h"
#include "state/records.h"
#include "state/storage.h"

namespace kith {

uint64_t tying_mounts(const ServiceSpec& spec) {
  uint64_t sum = 0;  // clients order mounts differently
  for (const MountSpec& mount : spec.mounts)
    if (ties_to_host(mount))
      sum += hash_combine(stable_hash(mount.source),
                          stable_hash(volume_options(mount.driver, mount.driver_options)));
  return sum >> 1;
}

void apply_shared_writer(ServiceDoc& doc) {
  ServiceSpec& spec = doc.spec;
  if (!doc.shared_writer) return;
  if (is_plain_single(spec) && default_failover(spec) != Failover::kEager &&
      doc.shared_writer->mounts == tying_mounts(spec))
    spec.failover = doc.shared_writer->leased ? Failover::kMajority : Failover::kManual;
  else
    doc.shared_writer.reset();
}

void forget_shared_writer(ServiceDoc& doc) {
  if (!doc.shared_writer) return;
  doc.shared_writer.reset();
  doc.spec.failover = default_failover(doc.spec);
}

}  // namespace kith
