#pragma once

namespace kith {

/// A line of a job's script. `--exclude-xattr` is the newest option that kith passes.
constexpr const char* kResticVersionCheck =
    "restic restore --help | grep exclude-xattr >/dev/null || { echo 'the image needs restic "
    "0.18.0 or later. `kith snapshot setup --image` names another' >&2; exit 1; }\n";

}  // namespace kith
