#pragma once

#include <deque>

#include "../placement/fixture.h"
#include "bench.h"
#include "node/store/storage_needs.h"

namespace kith::test {

using namespace std::chrono_literals;
using enum Presence;
using Kind = StorageItem::Kind;

inline std::string volume(const std::string& name, const std::string& more = "") {
  return R"({"Type":"volume","Source":")" + name + R"(","Target":"/v")" + more + "}";
}
inline std::string folder(const std::string& path, const std::string& more = "") {
  return R"({"Type":"bind","Source":")" + path + R"(","Target":"/b")" + more + "}";
}
inline const std::string kReadOnly = R"(,"ReadOnly":true)";
inline const std::string kCreate = R"(,"BindOptions":{"CreateMountpoint":true})";

inline std::string mounting(const std::string& name, const std::string& mounts,
                            const std::string& rest = "") {
  return spec_of(name, R"(,"Mounts":[)" + mounts + "]", rest);
}

inline ServiceDoc doc_of(const std::string& json) {
  auto spec = parse_service_spec(json);
  REQUIRE_MESSAGE(spec, json);
  ServiceDoc doc = service(spec->name, 1);
  doc.spec = std::move(*spec);
  doc.storage.origin = node_id(1);
  return doc;
}

/// Three hosts that have all reported. The services are deployed from n1.
struct Site {
  ServiceDoc& add(const std::string& json) { return docs.emplace_back(doc_of(json)); }
  void has(uint32_t host, Kind kind, const std::string& name, Presence presence = kData) {
    found[host][{kind, name}] = presence;
  }

  /// Its size and its last write, in days.
  void measured(uint32_t host, Kind kind, const std::string& name, int64_t bytes, int64_t day) {
    has(host, kind, name);
    measures[host][{kind, name}] = {.bytes = bytes, .modified = {day * 24 * 3600 * 1000}};
  }

  StoragePlan plan() { return plan_storage(view()); }

  StorageView view() {
    StorageView view;
    for (uint32_t host = 1; host <= nodes.size(); ++host)
      view.hosts.push_back({node_id(host), &nodes[host - 1], nullptr,
                            copies.contains(host) ? &copies.at(host) : nullptr});
    std::vector<TemplateHost> hosts;
    for (const NodeView& one : nodes) hosts.push_back({one.id, one.name, {}, one.labels});
    for (const ServiceDoc& doc : docs) {
      view.services.push_back({&doc, &needs.emplace_back(storage_needs(doc, hosts))});
      for (uint32_t host = 1; host <= nodes.size(); ++host) {
        StorageReport& report = reports.emplace_back(StorageReport{doc.id, {}});
        for (const StorageNeed* need : needs.back().on(node_id(host))) {
          const StorageFacts& facts = measures[host][need->item];
          report.entries.push_back(
              {need->item.hash(), found[host].try_emplace(need->item, kMissing).first->second,
               facts.bytes, facts.modified, false, facts.share_id, facts.content, facts.inode});
        }
        std::ranges::sort(report.entries, {}, &StorageReport::Entry::item);
        view.services.back().reports[node_id(host)] = &report;
      }
    }
    return view;
  }

  /// The hosts that may start the slot, such as `n1 n3`, or else what it waits for.
  std::string where(const std::string& name, uint32_t slot = 1) {
    const ServiceStorage storage = plan().services.at(name);
    std::string hosts;
    for (const NodeView& one : nodes)
      if (storage.allows(slot, one.id)) hosts += (hosts.empty() ? "" : " ") + one.name;
    return hosts.empty() ? storage.wait_of(slot).text() : hosts;
  }

  std::vector<NodeView> nodes = {node(1), node(2), node(3)};
  std::deque<ServiceDoc> docs;
  std::map<uint32_t, std::map<StorageItem, Presence>> found;
  std::map<uint32_t, std::map<StorageItem, StorageFacts>> measures;
  std::map<uint32_t, CopiesDoc> copies;
  std::deque<StorageNeeds> needs;  ///< views point into these
  std::deque<StorageReport> reports;
};

}  // namespace kith::test
