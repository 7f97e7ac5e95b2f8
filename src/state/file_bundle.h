#pragma once

#include <string>

namespace kith {

struct FileBundle {
  std::string project;
};

}  // namespace kith
