#include "huge_pages.h"

#ifdef KITH_TCMALLOC
#include <gperftools/malloc_extension.h>
#include <sys/mman.h>

#include <algorithm>
#endif

namespace kith::sim {

#ifdef KITH_TCMALLOC
namespace {

constexpr size_t kHugePage = size_t{2} << 20;

class HugePages final : public SysAllocator {
 public:
  explicit HugePages(SysAllocator* system) : system_(system) {}

  void* Alloc(size_t size, size_t* actual_size, size_t alignment) override {
    const size_t whole = (size + kHugePage - 1) / kHugePage * kHugePage;
    void* memory = system_->Alloc(whole, actual_size, std::max(alignment, kHugePage));
    if (memory != nullptr) (void)madvise(memory, whole, MADV_HUGEPAGE);  // a kernel may have none
    return memory;
  }

 private:
  SysAllocator* system_;
};

}  // namespace

void use_huge_pages() {
  MallocExtension& tcmalloc = *MallocExtension::instance();
  // Never destroyed: memory is asked for until the process is gone.
  tcmalloc.SetSystemAllocator(new HugePages(tcmalloc.GetSystemAllocator()));
}
#else
void use_huge_pages() {}
#endif

}  // namespace kith::sim
