#include "node/event_log.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "node/store/catalog.h"

namespace kith {

void EventLog::note(std::string type, std::string action, std::string id, std::string name,
                    std::string text, Now now, std::map<std::string, std::string> attributes) {
  if (action == "update")
    attributes.insert(catalog_.differences().begin(), catalog_.differences().end());
  untold_.push_back({now.wall, std::move(type), std::move(action), std::move(id), std::move(name),
                     std::move(text), std::move(attributes)});
}

void EventLog::release(std::vector<ClusterEvent>& out) {
  std::ranges::move(std::exchange(untold_, {}), std::back_inserter(out));
}

}  // namespace kith
