#include "state/proxy_sites.h"

#include <algorithm>
#include <sstream>

#include "base/json.h"
#include "state/in_place.h"

namespace kith {

std::set<std::string> sites_in(const Json& labels) {
  std::set<std::string> out;
  const auto add = [&](std::string list) {
    std::ranges::replace_if(
        list, [](char c) { return c == ',' || c == '`' || c == '"'; }, ' ');
    std::istringstream names(list);
    for (std::string name; names >> name;) {
      if (const size_t scheme = name.find("://"); scheme != std::string::npos)
        name.erase(0, scheme + 3);
      if (is_site_name(name)) out.insert(name);
    }
  };
  for (const auto& entry : labels.items()) {
    const std::string& key = entry.key();
    const std::string value = text_of(&entry.value());
    if (key.starts_with("traefik.http.routers.") && key.ends_with(".rule"))
      for (size_t at = 0; (at = value.find("Host(", at)) != std::string::npos; ++at)
        add(value.substr(at + 5, value.find(')', at) - at - 5));
    else if (key == "caddy" || (key.starts_with("caddy_") && key.find('.') == std::string::npos))
      add(value);
  }
  return out;
}

}  // namespace kith
