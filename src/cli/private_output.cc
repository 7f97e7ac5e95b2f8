#include "cli/private_output.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

namespace kith {
namespace {

bool others_can_read_output() {
  struct stat info {};
  return fstat(STDOUT_FILENO, &info) == 0 && S_ISREG(info.st_mode) &&
         (info.st_mode & (S_IRGRP | S_IROTH)) != 0;
}

}  // namespace

Status make_output_private() {
  if (!others_can_read_output()) return {};
  // Some file systems report success and keep the mode.
  if (fchmod(STDOUT_FILENO, 0600) == 0 && !others_can_read_output()) return {};
  std::error_code unknown;
  const std::string path = std::filesystem::read_symlink("/proc/self/fd/1", unknown);
  const std::string file = unknown ? "FILE" : path;
  return fail("the output is secret, but other users can read " + file +
              ", and kith cannot change that; have its owner run `chmod 600 " + file +
              "`, or redirect to a file in your home folder");
}

}  // namespace kith
