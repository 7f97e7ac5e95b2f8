#include "snapshots/restic/build_export.h"

#include "cluster/host_calls.h"

namespace kith {

BuildExport::BuildExport(Loop& loop, Cluster& cluster, Repository repository, ResticJob job,
                         ImagePin pin, const std::string& file, Done done)
    : loop_(loop),
      cluster_(cluster),
      repository_(std::move(repository)),
      job_(job),
      pin_(std::move(pin)),
      file_(shell_word(file)),
      done_(std::move(done)),
      lookups_(loop, cluster, pin_.name) {
  for (const NodeEntry& host : docker_hosts(cluster))
    for (const std::string& reference : pin_.references()) places_.emplace_back(host, reference);
  job.script = "f=" + file_ + R"sh(
if [ -e "$f" ]; then exit 0; fi
echo
cat >"$f.part" || { rm "$f.part"; exit 1; })sh";
  job.reads_input = true;
  job.on_output = [this](std::string_view) {
    if (!std::exchange(wanted_, true)) search();
  };
  job.on_drain = [this] { call_.resume(); };
  run_ = {loop, cluster, repository_, std::move(job), std::bind_front(&BuildExport::written, this)};
}

void BuildExport::search() {
  if (places_.empty() && !lookups_.own_fault().empty()) return end(fail(lookups_.own_fault()));
  if (places_.empty()) return end(fail(ErrorCode::kNotFound, "no reachable host has it"));
  const auto place = std::move(places_.front());
  places_.pop_front();
  lookups_.inspect(place.first, place.second,
                   [this, host = place.first.view.id](const std::optional<HostImage>& found) {
                     found&& pin_.matches(found->info) ? save(host, found->info.id) : search();
                   });
}

void BuildExport::save(const NodeId& host, const std::string& id) {
  // Some engines write the whole archive before they answer.
  call_ =
      client_of_host(loop_, cluster_, host)
          .stream(json_request("GET", "/images/" + percent_encode(id) + "/get"),
                  {.timeout = job_.stall},
                  {[this](const HttpResponseHead& head) {
                     if (head.status != 200)
                       end(fail("`docker save` fails with status " + std::to_string(head.status)));
                   },
                   [this](ByteView bytes) {
                     sent_ += static_cast<int64_t>(bytes.size());
                     if (!run_.write(bytes)) call_.pause();
                   },
                   [this](const Status& status) {
                     sent_all_ = status.has_value();
                     sent_all_ ? run_.end_input() : end(status);
                   }});
}

// The container cannot tell the end of the archive from the agent's death, so another one renames.
void BuildExport::written(const Result<std::string>& outcome) {
  constexpr int64_t kTarBlock = 512;  // an engine that fails halfway appends its error instead
  if (!outcome) return end(fail(outcome.error().message));
  if (!std::exchange(wanted_, false)) return end({});
  if (!sent_all_ || sent_ % kTarBlock != 0) return end(fail("`docker save` has ended early"));
  job_.script = "f=" + file_ + " size=" + std::to_string(sent_) + R"sh(
[ "$(stat -c %s "$f.part")" = "$size" ]
sync "$f.part"
mv "$f.part" "$f")sh";
  run_ = {loop_, cluster_, repository_, job_, std::bind_front(&BuildExport::written, this)};
}

void BuildExport::end(const Status& status) {
  call_.cancel();
  run_ = {};
  std::exchange(done_, {})(status);
}

}  // namespace kith
