#pragma once

// Which volumes and paths a restore replaces: src/snapshots/README.md.

#include <map>
#include <string>

namespace kith {

/// By absolute paths, or paths that begin with a volume's name. The innermost entry that holds a
/// path says whether it is replaced. Without one, it stays.
using Selection = std::map<std::string, bool>;

[[nodiscard]] bool replaces(const Selection& selection, std::string path);
/// Whether an entry lies below the path.
[[nodiscard]] bool divides(const Selection& selection, const std::string& path);
/// Whether a container with that mount has to stop: it would keep the old folder, or could write to
/// the old files.
[[nodiscard]] bool disturbs(const Selection& selection, const std::string& mount, bool writes);

/// `pieces`, unless that is empty. Otherwise the relative path `below` in `top`, or all of `top`.
[[nodiscard]] Selection selection_of(const std::string& top, const std::string& below,
                                     const Selection& pieces);

}  // namespace kith
