#include "engine/guard/guard.h"

/// `kith guard DATA_DIR`, and nothing else of kith.
int main(int argc, char** argv) {
  return argc == 3 ? kith::run_guard(argv[2]) : 2;
}
