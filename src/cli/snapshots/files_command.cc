#include "cli/snapshots/files_command.h"

#include "base/escape.h"
#include "base/json.h"
#include "base/size_text.h"
#include "cli/report.h"
#include "cli/snapshots/restore_choice.h"
#include "cli/terminal.h"
#include "cluster/host_calls.h"

namespace kith {
namespace {

/// A snapshot may have millions of files, so each is printed as it comes.
class FilePrinter {
 public:
  FilePrinter(Format format, bool with_hosts)
      : json_(format == Format::kJson), with_hosts_(with_hosts) {}

  void add(const Json& file) {
    if (json_) return print((count_++ == 0 ? "[\n" : ",\n") + dump(file));
    if (count_++ == 0) row("MODE", "SIZE", "MODIFIED (UTC)", "HOST", "PATH");
    std::string time = text_at(file, "modified").substr(0, 19);
    std::ranges::replace(time, 'T', ' ');
    const std::string type = text_at(file, "type");
    row(text_at(file, "mode"), type == "file" ? size_text(count_at(file, "bytes")) : "-", time,
        text_at(file, "node"), text_at(file, "path") + (type == "dir" ? "/" : ""));
  }
  void finish() const {
    if (json_) print(count_ == 0 ? "[]\n" : "\n]\n");
  }
  [[nodiscard]] bool empty() const { return count_ == 0; }

 private:
  void row(const std::string& mode, const std::string& size, const std::string& time,
           const std::string& host, const std::string& path) const {
    print_out("%-11s  %9s   %-19s   ", mode.c_str(), size.c_str(), time.c_str());
    if (with_hosts_) print_out("%-12s   ", host.c_str());
    print(escape_controls(path) + "\n");
  }

  bool json_;
  bool with_hosts_;
  size_t count_ = 0;
};

Result<RestoreRecord> open_for_listing(SnapshotCatalog& catalog, const std::string& project,
                                       const std::string& id) {
  auto name = catalog.name_project(project);
  Status known = name ? catalog.read_state() : fail(name.error());
  if (known) known = catalog.read_snapshots();
  name = known ? catalog.name_by_snapshots(*name, id) : fail(known.error());
  const auto snapshot = name ? catalog.choose_good(*name, id, true) : fail(name.error());
  if (!snapshot) return fail(snapshot.error());
  RestoreRecord record = attempt_at(*snapshot);
  const auto read = catalog.client.step("read", catalog.client.reader, record);
  const auto others = read ? catalog.neighbours_in(*read, record.snapshot) : fail(read.error());
  if (!others) return fail(others.error());
  record.spared = *others;
  print_err("Snapshot %s of %s, from %s\n", record.snapshot.c_str(),
            catalog.client.subject(record.project).text().c_str(),
            text_at(*snapshot, "time").c_str());
  return record;
}

}  // namespace

int list_snapshot_files(const AgentClient& agent, const std::string& project,
                        const std::string& snapshot, const std::string& path, bool second,
                        Format format) {
  SnapshotCatalog catalog(agent, std::chrono::minutes(5), second);
  catalog.client.quiet = true;
  const auto record = open_for_listing(catalog, project, snapshot);
  if (!record) return fail_with(record.error());
  FilePrinter printer(format, record->parts.size() > 1);
  std::string error = "the listing has ended early";
  const Status followed = agent.follow(
      "/kith/v1/restores/files?node=" + catalog.client.reader +
          "&record=" + percent_encode(to_json(*record)) + path_query(path),
      [&](std::string_view line) {
        const Json file = parse_json(line).value_or(Json());
        file.contains("end") ? void(error = text_at(file, "error")) : printer.add(file);
      },
      "POST");
  if (!followed) return fail_with(followed.error());
  if (!error.empty()) return fail_with(error);
  if (printer.empty() && !path.empty())
    if (const auto found = catalog.locate(*record, path); !found) return fail_with(found.error());
  printer.finish();
  return 0;
}

}  // namespace kith
