#include "copier/tree/removals.h"

namespace kith::copier {

Status send_removals(const Source& source, OpSink& sink) {
  Changes& changes = source.changes;
  for (size_t found = Notices::kMaxPaths; found >= Notices::kMaxPaths;) {
    (void)changes.take_suspects();
    found = 0;
    Finder finder(source.root);
    Status done = changes.manifest().each(
        [&](const std::string& path, const Manifest::Known& known) -> Status {
          if (path.empty() || found >= Notices::kMaxPaths) return {};
          const auto name = finder.find(path);
          if (!name) return fail(name.error());
          if (!*name || (known.is(Entry::Kind::kFile) && S_ISREG((*name)->info.st_mode) &&
                         std::cmp_less((*name)->info.st_size, known.entry.size)))
            changes.suspect(path), ++found;
          return sink.progress(0);
        });
    const Hash128 before = changes.manifest().digest();
    if (done) done = send_changes(changes, source.root, sink, source.how);
    // That pass was not given all that has changed.
    changes.history().interrupt();
    if (!done) return done;
    if (changes.manifest().digest() == before) break;
  }
  changes.suspect_all();
  const auto moved = changes.look(source.root);
  return moved ? Status{} : fail(moved.error());
}

}  // namespace kith::copier
