#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>
#include <fstream>

#include "../skip.h"
#include "copiers.h"

namespace kith::copier {

/// A child process in a control group of its own. It stores a rising number to each file in turn,
/// through mappings.
class CountingChild {
 public:
  explicit CountingChild(const std::vector<std::string>& files) {
    if (mkdir(group_.c_str(), 0755) != 0) return;
    std::vector<volatile uint64_t*> places;
    for (const std::string& file : files) {
      put_file(file, std::string(8, '\0'));
      const Fd fd(open(file.c_str(), O_RDWR));
      places.push_back(static_cast<uint64_t*>(
          mmap(nullptr, 8, PROT_READ | PROT_WRITE, MAP_SHARED, fd.get(), 0)));
    }
    if ((pid = fork()) == 0) {
      prctl(PR_SET_PDEATHSIG, SIGKILL);
      for (uint64_t number = 1;; ++number, usleep(20))
        for (volatile uint64_t* place : places) *place = number;
    }
    std::ofstream(group_ + "/cgroup.procs") << pid;
    for (volatile uint64_t* place : places) munmap(const_cast<uint64_t*>(place), 8);
  }
  ~CountingChild() {
    if (pid > 0) kill(pid, SIGKILL), waitpid(pid, nullptr, 0);
    rmdir(group_.c_str());
  }
  [[nodiscard]] bool runs() const {
    return (pid > 0 && freezer_of(id, pid)) ||
           (test::skipped("this needs root and a control group that can be frozen"), false);
  }

  static uint64_t in(const std::string& file) {
    uint64_t number = 0;
    return pread(Fd(open(file.c_str(), O_RDONLY)).get(), &number, sizeof number, 0) < 0 ? 0
                                                                                        : number;
  }

  const std::string id = "kith-test-" + random_id();
  int pid = 0;

 private:
  std::string group_ =
      (std::filesystem::exists("/sys/fs/cgroup/freezer") ? "/sys/fs/cgroup/freezer/"
                                                         : "/sys/fs/cgroup/") +
      id;
};

}  // namespace kith::copier
