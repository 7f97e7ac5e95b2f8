#include "node/copies/ignored_data.h"

#include <algorithm>

#include "base/shell_word.h"
#include "base/size_text.h"

namespace kith {

std::string ignored_data_text(const IgnoredData& data, const std::string& host,
                              const std::set<std::string>& projects, const Subject& set,
                              WallTime now) {
  const auto extent = [&](const IgnoredData::Extent& one) {
    const std::chrono::milliseconds age(std::max<int64_t>(0, now.ms - one.written.ms));
    return (one.partial ? "at least " : "") + size_text(one.bytes) +
           (one.written.ms == 0 ? "" : ", last written " + span_text(age) + " ago");
  };
  const bool volume = data.item.kind == StorageItem::Kind::kVolume;
  const std::string found =
      host + " is a standby, so kith does not use the files in " +
      (volume ? data.item.text() : data.path) + " there (" + extent(data.found) +
      "). A failover turns them into kept data, and starts on kith's copy (" + extent(data.copy) +
      "). To go on with kith's copy, run `kith volume set-aside --node " + host + " " +
      shell_word(data.item.name) + "`, which deletes nothing";
  // Nobody should have to rename folders in Docker's data-root.
  if (volume) return found;
  const auto rename = [](const std::string& from, const std::string& to) {
    return "mv -T " + shell_word(from) + " " + shell_word(to);
  };
  const std::string unused = data.aside + ".unused";
  const std::string clear = rename(data.path, unused);
  const std::string swap =
      rename(data.path, data.aside + ".replaced") + " && " + rename(unused, data.path);
  const auto for_each = [&](const std::string& verb) {
    std::string out;
    for (const std::string& project : projects) out += " && kith " + verb + " -p " + project;
    return out;
  };
  // The move comes first, so that the set's other items lose no write.
  const std::string use =
      projects.empty() || set.is_host()
          ? "run `" + clear + "` on " + host + " and then " + set.move_command(host) +
                ", stop its " + (set.is_host() ? "containers" : "services") +
                ", and start them again after `" + swap + "`"
          : "run `" + clear + " && kith move --stack " + *projects.begin() + " " + host +
                for_each("stop") + " && " + swap + for_each("start") + "` on " + host;
  return found + ". To use those files instead, " + use;
}

}  // namespace kith
