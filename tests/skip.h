#pragma once

#include <iostream>
#include <string_view>

namespace kith::test {

/// Call once in a test case that cannot run on this machine. tests/units.py counts the line as a
/// skip in place of a pass.
inline void skipped(std::string_view reason) {
  std::cout << "SKIPPED: " << reason << '\n';
}

}  // namespace kith::test
