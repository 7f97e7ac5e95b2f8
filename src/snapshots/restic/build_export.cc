#include "snapshots/restic/build_export.h"

#include "cluster/host_calls.h"

namespace kith {

BuildExport::BuildExport(Loop& loop, Cluster& cluster, Repository repository, ResticJob job,
                         ImagePin pin, const std::string& file, Done done)
    : loop_(loop),
      cluster_(cluster),
      repository_(std::move(repository)),
      job_(std::move(job)),
      pin_(std::move(pin)),
      file_(shell_word(file)),
      done_(std::move(done)),
      lookups_(loop, cluster, pin_.name) {
  for (const NodeEntry& host : docker_hosts(cluster))
    for (const std::string& reference : pin_.references()) places_.emplace_back(host, reference);
  receive();
}

void BuildExport::receive() {
  ResticJob job = job_;
  // Up to 0.5.0, an archive without the image's files was kept too.
  job.script = "f=" + file_ + R"sh(
config=$(tar -xOf "$f" manifest.json 2>/dev/null | sed 's/.*"Config":"\([^"]*\)".*/\1/') || :
if [ -n "$config" ] && tar -tf "$f" "$config" >/dev/null 2>&1; then exit 0; fi
rm -f "$f"
echo
cat >"$f.part" || { rm "$f.part"; exit 1; })sh";
  job.reads_input = true;
  job.on_output = [this](std::string_view) {
    if (!std::exchange(wanted_, true)) search();
  };
  job.on_drain = [this] { call_.resume(); };
  run_ = {loop_, cluster_, repository_, std::move(job),
          std::bind_front(&BuildExport::written, this)};
}

void BuildExport::search() {
  if (places_.empty() && !lookups_.own_fault().empty()) return end(fail(lookups_.own_fault()));
  if (places_.empty())
    return end(fail(ErrorCode::kNotFound, fault_.empty() ? "no reachable host has it" : fault_));
  const auto place = std::move(places_.front());
  places_.pop_front();
  lookups_.inspect(place.first, place.second,
                   [this, host = place.first.view](const std::optional<HostImage>& found) {
                     found&& pin_.matches(found->info) ? save(host, found->info.id) : search();
                   });
}

void BuildExport::save(const NodeView& host, const std::string& id) {
  std::erase_if(places_, [&](const auto& place) { return place.first.view.id == host.id; });
  sent_ = 0;
  HttpClient::StreamCallbacks callbacks;
  callbacks.on_head = [this](const HttpResponseHead& head) {
    contents_ = ImageArchive(head.status);
  };
  callbacks.on_data = [this](ByteView bytes) {
    sent_ += static_cast<int64_t>(bytes.size());
    contents_.read(bytes);
    if (!run_.write(bytes)) call_.pause();
  };
  callbacks.on_end = [this, id, name = host.name](const Status& status) {
    if (!status) return end(status);
    if (fault_.empty()) fault_ = contents_.fault(pin_.name, id, name);
    run_.end_input();
  };
  // Some engines write the whole archive before they answer.
  call_ = client_of_host(loop_, cluster_, host.id)
              .stream(json_request("GET", "/images/" + percent_encode(id) + "/get"),
                      {.timeout = job_.stall}, std::move(callbacks));
}

// The container cannot tell the end of the archive from the agent's death, so another one renames.
void BuildExport::written(const Result<std::string>& outcome) {
  if (!outcome) return end(fail(outcome.error().message));
  if (!std::exchange(wanted_, false)) return end({});
  call_.cancel();
  if (contents_.state() != ImageArchive::State::kWhole) return receive();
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
