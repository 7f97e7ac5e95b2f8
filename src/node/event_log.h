#pragma once

#include <map>
#include <string>
#include <vector>

#include "report/entries.h"

namespace kith {

class Catalog;

/// Events for people and API clients. They are held until the next reconcile pass: a client that
/// gets one then asks for nodes and tasks, which follow from that pass.
class EventLog {
 public:
  explicit EventLog(const Catalog& catalog) : catalog_(catalog) {}

  void note(std::string type, std::string action, std::string id, std::string name,
            std::string text, Now now, std::map<std::string, std::string> attributes = {});
  /// Appends the held events to `out`.
  void release(std::vector<ClusterEvent>& out);

 private:
  const Catalog& catalog_;
  std::vector<ClusterEvent> untold_;
};

}  // namespace kith
