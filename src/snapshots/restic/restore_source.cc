#include "snapshots/restic/restore_source.h"

#include <algorithm>

#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "snapshots/definitions.h"
#include "snapshots/restic/snapshot_state.h"
#include "snapshots/restore_report.h"
#include "state/unit_service.h"

namespace kith {
namespace {

/// Stored as a backup, with one entry for each field.
struct UndoNote {
  RestoreRecord record;
  std::string source;  ///< as SourceReading::text_
  std::string before;  ///< Definitions::json; empty: see `obstacle`
  std::string obstacle;
};

std::string source_script(const RestoreRecord& record) {
  const auto print = [&](const RestorePart& part, const std::string& file) {
    return "restic dump --no-lock " + part.restic_id + " " +
           shell_word(snapshot_root(record.project) + "/" + file) + "\nprintf '\\0'\n";
  };
  std::string script = print(record.parts.front(), kDefinitionsFile);
  for (const RestorePart& part : record.parts) script += print(part, kContentsFile);
  return script;
}

Result<RestoreSource> source_from(std::string_view output, size_t parts) {
  const auto next = [&] {
    const std::string_view file = output.substr(0, output.find('\0'));
    output.remove_prefix(std::min(file.size() + 1, output.size()));
    return file;
  };
  const auto stored = read_definitions(next());
  auto parsed = stored ? ParsedDefinitions::parse(stored->documents) : fail(stored.error());
  if (!parsed) return fail(parsed.error());
  RestoreSource out{std::move(*parsed), {}, stored->projects};
  while (out.parts.size() < parts) {
    auto contents = part_contents_from_json(next());
    if (!contents) return fail(contents.error());
    for (DataTree& tree : contents->trees) tree.stored = "/" + snapshot_path(tree.item);
    out.parts.push_back(std::move(*contents));
  }
  return out;
}

Result<UndoNote> open_note(const Cluster& cluster, const std::string& sealed) {
  auto note = open_fields(cluster, sealed);
  if (!note)
    return fail(
        "the last restore cannot be undone, because its note is damaged or the cluster's "
        "key has changed since. `kith volume prune --dry-run` lists the data that it has replaced");
  std::map<std::string, std::string>& fields = *note;
  const auto record = restore_record_from_json(fields["record"]);
  if (!record) return fail(record.error());
  return UndoNote{*record, fields["source"], fields["before"], fields["obstacle"]};
}

void recall_note(Cluster& cluster, const std::string& project,
                 std::function<void(const Result<UndoNote>&)> done) {
  cluster.storage()->copies().stage(
      "recall", {}, {StageOrder::Step::kRecall, project},
      [&cluster, done = std::move(done)](const Result<Staging>& found) {
        done(found ? open_note(cluster, found->note) : fail(found.error().message));
      });
}

bool protects(const Cluster& cluster, const RestoreRecord& record) {
  return std::ranges::any_of(snapshot_services(cluster, record.project), [&](const auto& service) {
    return unit_or_empty(service.doc.spec).projects.contains(record.member);
  });
}

Result<std::string> text_to_undo(const UndoNote& note, const RestoreRecord& undo) {
  // It has replaced the data already, and this agent has restarted since.
  if (note.record.undoes == undo.undoes) return note.source;
  if (note.record.id != undo.undoes)
    return fail("another restore of " + undo.subject().text() + " has come between");
  if (!undo.path.empty()) return note.source;
  return note.before + note.source.substr(std::min(note.source.find('\0'), note.source.size()));
}

}  // namespace

SourceReading::SourceReading(Loop& loop, Cluster& cluster, const Repository& repository,
                             RestoreRecord record, std::function<void()> done)
    : cluster_(cluster), record_(std::move(record)), done_(std::move(done)) {
  if (!record_.undoes.empty()) {
    recall_note(cluster, record_.project, guard_([this](const Result<UndoNote>& note) {
                  end(note ? text_to_undo(*note, record_) : fail(note.error()));
                }));
    return;
  }
  if (record_.from_points()) {
    questions_.emplace(
        loop, cluster, points_of(record_), std::vector<DataTree>{},
        [this](const Result<std::vector<PointAnswer>>& answers) {
          end(answers ? source_text_of(cluster_, record_, *answers) : fail(answers.error()));
        });
    return;
  }
  run_ = ResticRun(loop, cluster, repository, {.script = source_script(record_), .impatient = true},
                   [this](const Result<std::string>& output) {
                     if (output) return end(output);
                     const std::string why = output.error().message;
                     if (!is_damage(why)) return end(fail(why));
                     record_damage(cluster_, record_, {record_.snapshot}, guard_([this, why] {
                                     end(fail("snapshot " + record_.snapshot +
                                              " is damaged, so choose another one: " + why));
                                   }));
                   });
}

std::string SourceReading::key_of(const RestoreRecord& record) {
  std::string key = source_script(record) + record.undoes;
  for (const PointRef& point : points_of(record))
    key += point.host.hex() + std::to_string(point.at);
  return key;
}

void SourceReading::end(Result<std::string> text) {
  auto source = text ? source_from(*text, record_.parts.size()) : fail(text.error());
  if (text) text_ = std::move(*text);
  source_ = source ? Result<Source>(std::make_shared<const RestoreSource>(std::move(*source)))
                   : fail(source.error());
  if (const auto done = done_) done();
}

std::string SourceReading::undo_note(const RestoreRecord& record) const {
  UndoNote note{record, text_, {}, {}};
  if (record.path.empty()) {
    const auto before = definitions_of(cluster_.backup(), record.project);
    if (before) note.before = before->json;
    if (!before)
      note.obstacle = before.error().message;
    else if (record.mixed)
      note.obstacle = "an earlier attempt at it had been interrupted";
    else if (record.project != kClusterProject &&
             snapshot_services(cluster_, record.project).empty())
      note.obstacle = record.subject().text() + " had no services before it";
    else if (!record.member.empty() && !protects(cluster_, record))
      note.obstacle = record.member + " was not among the host's projects before it";
  }
  return seal_fields(cluster_, {{"record", to_json(record)},
                                {"source", note.source},
                                {"before", note.before},
                                {"obstacle", note.obstacle}});
}

std::string seal_fields(const Cluster& cluster, const std::map<std::string, std::string>& fields) {
  BackupSnapshot all;
  for (const auto& [key, body] : fields)
    all.documents.push_back(std::make_shared<const Document>(Document{key, {}, {}, false, body}));
  BackupWriter writer(std::move(all), cluster.backup_keys().front());
  while (!writer.measure()) continue;
  std::string sealed;
  for (std::string piece; !(piece = writer.next()).empty();) sealed += piece;
  return sealed;
}

Result<std::map<std::string, std::string>> open_fields(const Cluster& cluster,
                                                       const std::string& sealed) {
  const auto all = open_backup(sealed, cluster.backup_keys());
  if (!all) return fail(all.error());
  std::map<std::string, std::string> fields;
  for (const Backup::Entry& entry : all->entries) fields[entry.key] = entry.body;
  return fields;
}

void recall_restore(Cluster& cluster, const std::string& project,
                    std::function<void(Result<RestoreRecord>)> done) {
  recall_note(cluster, project, [done = std::move(done)](const Result<UndoNote>& note) {
    if (!note) return done(fail(note.error()));
    if (note->obstacle.empty()) return done(note->record);
    done(fail("the last restore cannot be undone, because " + note->obstacle +
              ". `kith volume prune --dry-run` lists the data that it has replaced"));
  });
}

}  // namespace kith
