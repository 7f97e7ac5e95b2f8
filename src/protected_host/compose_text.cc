#include "protected_host/compose_text.h"

#include <algorithm>

#include "state/host_paths.h"

namespace kith::protected_host {

ComposeText::ComposeText(std::vector<std::string> files, const Read& read) {
  for (size_t i = 0; i < files.size(); ++i) {
    const std::string path = files[i];
    const auto text = i < kMaxFiles && path.starts_with('/') ? read(path) : std::nullopt;
    all_read_ = all_read_ && text;
    for (const std::string& name : scan(text.value_or(""))) {
      const std::string other =
          clean_path(name.starts_with('/') ? name : path.substr(0, path.rfind('/') + 1) + name);
      if (std::ranges::count(files, other) == 0) files.push_back(other);
    }
  }
  complete_ = complete_ && all_read_;
}

std::vector<std::string> ComposeText::scan(const std::string& text) {
  constexpr const char* kBetween = " \t\r\n\"',:[]{}";
  std::vector<std::string> files;
  std::string key;  // the latest
  for (size_t at = 0; (at = text.find_first_not_of(kBetween, at)) != std::string::npos;) {
    const size_t end = text[at] == '#' ? text.find('\n', at) : text.find_first_of(kBetween, at);
    const std::string word = text.substr(at, end - at);
    const size_t next = text.find_first_not_of("\"' ", at = end);
    if (word.starts_with('#')) continue;
    const bool is_key = next != std::string::npos && text[next] == ':' &&
                        (next != end || text.find_first_of(" \t\r\n", next) == next + 1);
    if (key == "target") {
      targets_.insert(clean_path("/" + word));
      complete_ = complete_ && word.find('$') == std::string::npos;
      key.clear();
    } else if (is_key) {
      keys_.insert(key = word);
    } else if ((word.ends_with(".yml") || word.ends_with(".yaml")) &&
               (key == "include" || key == "path" || (key == "file" && has_key("extends")))) {
      files.push_back(word);
    }
  }
  return files;
}

bool ComposeText::may_inject() const {
  return !all_read_ || has_key("configs") || has_key("secrets");
}

bool ComposeText::names(const std::string& path) const {
  // Links such as /var/run and /lib make a path longer or shorter than its target.
  const auto is_it = [&](const std::string& target) {
    return !target.empty() && (path.ends_with(target) || target.ends_with(path));
  };
  return path.find("/run/secrets/") != std::string::npos || std::ranges::any_of(targets_, is_it) ||
         (has_key("configs") && path.rfind('/') == 0 && has_key(path.substr(1)));
}

}  // namespace kith::protected_host
