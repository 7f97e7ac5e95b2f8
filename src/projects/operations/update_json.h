#pragma once

// Heavy: for .cc files only.

#include "projects/operations/update.h"
#include "snapshots/restore_json.h"

namespace kith {

/// An element of PulledImages::old_images.
[[nodiscard]] inline std::string image_of_service(const WatchedContainer& one) {
  return one.service + " " + one.image;
}

KITH_JSON_ENUM(PortAnswer, kServes)
KITH_JSON(DrillPort, address, number, before, site, status)
KITH_JSON(PulledImages, replicas, ailing, old_images, newer, built)
KITH_JSON_ENUM(UpdateOrder::Backup, kNeedless)
KITH_JSON(UpdateOrder, member, tags, pins, written, backup, without_backup, awaits_consent, lacks,
          snapshot, generations, home, docker_config, watch, min_age, retries, rejected, ports,
          pulled, stopped, point, started, migrated, taken_from, culprit, log)
KITH_JSON(WatchedContainer, name, service, image, runs, restarting, health, exit_code, restarts,
          started_ms, reason)
KITH_JSON(WatchedProject, containers, stopped, log)

}  // namespace kith
