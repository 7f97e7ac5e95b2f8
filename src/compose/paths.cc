#include "compose/paths.h"

#include <algorithm>
#include <filesystem>

namespace kith::compose {

std::string resolved(const std::string& path, const std::string& directory,
                     const Variables& variables) {
  std::filesystem::path whole = std::filesystem::path(directory) / path;
  if (path.starts_with('~')) {
    const std::string* home = variables.find("HOME");
    whole = (home == nullptr ? "/root" : *home) + "/" + path.substr(1);
  }
  std::string text = whole.lexically_normal().string();
  if (text.size() > 1 && text.ends_with('/')) text.pop_back();
  return text;
}

std::string absolute(const std::string& path, const Field& at) {
  const Source& source = *at.place().source;
  return resolved(path, source.directory, *source.variables);
}

bool is_remote(std::string_view path) {
  return path.find("://") != path.npos || path.starts_with("git@") ||
         path.starts_with("github.com/");
}

std::vector<std::string> split_list(std::string_view text, char separator) {
  std::vector<std::string> items;
  while (!text.empty()) {
    std::string_view item = text.substr(0, text.find(separator));
    text.remove_prefix(std::min(item.size() + 1, text.size()));
    while (item.starts_with(' ')) item.remove_prefix(1);
    while (item.ends_with(' ')) item.remove_suffix(1);
    if (!item.empty()) items.emplace_back(item);
  }
  return items;
}

std::string joined(const std::vector<std::string>& items) {
  std::string all;
  for (const std::string& item : items) all += (all.empty() ? "" : ",") + item;
  return all;
}

}  // namespace kith::compose
