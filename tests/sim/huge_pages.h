#pragma once

namespace kith::sim {

/// A world's nodes take turns in all of its memory: from now on tcmalloc, where that is linked,
/// gets it in huge pages. Not before `main`: until tcmalloc has begun, it takes no notice.
void use_huge_pages();

}  // namespace kith::sim
