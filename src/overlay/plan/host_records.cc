#include "overlay/plan/host_records.h"

#include <algorithm>
#include <utility>

#include "base/hash.h"

namespace kith {
namespace {

bool is_healthy(const TaskRecord& task) {
  return task.state == TaskState::kRunning &&
         (task.health == Health::kNone || task.health == Health::kHealthy);
}

void attach(const std::vector<Attachment>& attachments, Attached one, HostRecords& out) {
  for (const Attachment& attachment : attachments) {
    one.network = stable_hash(attachment.network);
    one.address = attachment.address;
    one.mac = attachment.mac;
    out.attached.push_back(one);
  }
}

}  // namespace

std::shared_ptr<const HostRecords> host_records(HostRecords::Tasks tasks,
                                                HostRecords::Containers containers,
                                                const HostRecords* before, Instant now,
                                                std::set<std::string> unconfirmed) {
  static const HostRecords nothing;
  if (before == nullptr) before = &nothing;
  auto out = std::make_shared<HostRecords>();
  out->tasks = std::move(tasks);
  out->containers = std::move(containers);
  out->unconfirmed = std::move(unconfirmed);
  size_t old = 0;
  for (const auto& task : out->tasks) {
    while (old < before->tasks.size() && before->tasks[old]->id < task->id) ++old;
    Instant since = kNever;
    if (is_healthy(*task)) {
      const bool known = old < before->tasks.size() && before->tasks[old]->id == task->id;
      since = known ? before->healthy_since[old] : kNever;
      if (since == kNever) since = now;
    }
    out->healthy_since.push_back(since);
    Attached one;
    one.service = stable_hash(task->service_id);
    one.container = stable_hash(task->id);
    one.running = task->state == TaskState::kRunning;
    one.healthy = since != kNever;
    one.checked = task->health != Health::kNone;
    one.stopping = task->desired != TaskState::kRunning;
    one.starting = one.running && task->health == Health::kStarting;
    one.unconfirmed = out->unconfirmed.contains(task->id);
    one.since = since;
    attach(task->attachments, one, *out);
  }
  for (const auto& container : out->containers) {
    Attached one;
    one.container = stable_hash(container->id);
    one.running = container->running;
    attach(container->attachments, one, *out);
  }
  std::ranges::sort(out->attached, {}, &Attached::address);
  return out;
}

}  // namespace kith
