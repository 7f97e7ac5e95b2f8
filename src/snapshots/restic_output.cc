#include "snapshots/restic_output.h"

#include <utility>

#include "base/json.h"
#include "state/json_read.h"

namespace kith {

bool ResticOutput::take_output(std::string_view piece) {
  bool news = false;
  size_t end = output_.size();
  output_ += piece;
  for (; (end = output_.find('\n', end)) != std::string::npos; end = line_) {
    const std::string_view line = std::string_view(output_).substr(line_, end - line_);
    std::string status;
    if (auto json =
            line.starts_with(R"({"message_type":"status")") ? parse_object(line) : std::nullopt) {
      json_read::Fault ignored;
      const json_read::Value value(&*json, "", ignored);
      for (const char* key : {"bytes_done", "bytes_restored"})
        value[key].read_number(bytes_, 0, INT64_MAX);
      value["total_bytes"].read_number(total_, 0, INT64_MAX);
      for (const char* key : {"seconds_elapsed", "seconds_remaining"}) json->erase(key);
      status = dump_sorted(*json);
    } else if (const size_t close = line.find("] ");
               line.starts_with('[') && close != std::string::npos &&
               line.find_first_not_of("0123456789:", 1) == close) {
      status = line.substr(close);  // `[0:12] 40.00%  2 / 5 packs`
    } else if (line == trailer_ + "0") {
      succeeded_ = news = true;
    } else {
      line_ = end + 1;
      news = true;
      continue;
    }
    output_.erase(line_, end + 1 - line_);
    news = std::exchange(status_, status) != status || news;
  }
  return news;
}

void ResticOutput::take_errors(std::string_view piece) {
  for (const char c : piece)
    if (c == '\n')
      complain(std::exchange(error_line_, {}));
    else if (error_line_.size() < kMaxErrorLine)
      error_line_ += c;
}

void ResticOutput::complain(std::string line) {
  if (const size_t at = line.find(trailer_); at != std::string::npos) {
    exit_status_ = line.substr(at + trailer_.size());
    line.resize(at);
  }
  if (const auto json = parse_object(line)) {
    json_read::Fault ignored;
    const json_read::Value value(&*json, "", ignored);
    if (!value["message"].read(line)) value["error"]["message"].read(line);
  }
  // `Stat(<config/>) returned error, retrying after 1.2s: CAUSE`
  if (const size_t at = line.find("returned error, retrying after"); at != std::string::npos) {
    ++retries_;
    line.erase(0, line.find(':', at) + 1);
  }
  line = repository_.redact(std::move(line)).substr(0, kMaxComplaint);
  std::ranges::replace_if(
      line, [](unsigned char c) { return c < ' '; }, ' ');
  line.erase(0, line.find_first_not_of(' '));
  line.erase(line.find_last_not_of(' ') + 1);
  if (line.empty() || std::ranges::count(complaints_, line) != 0) return;
  if (complaints_.size() == kMaxComplaints) complaints_.erase(complaints_.begin() + 1);
  complaints_.push_back(std::move(line));
}

Error ResticOutput::error(ErrorCode code, std::string what) const {
  const char* separator = ": ";
  for (const std::string& line : complaints_) what += std::exchange(separator, "; ") + line;
  return {code, std::move(what)};
}

Result<std::string> ResticOutput::finish() {
  const std::string where = repository_.location();
  if (succeeded_ || exit_status_ == "0") return std::move(output_);
  if (exit_status_ == "3")
    return fail(error(ErrorCode::kFailed, "restic could do only a part of its work"));
  if (exit_status_ == "10")
    return fail(ErrorCode::kNotFound,
                "there is no repository at " + where +
                    (repository_.folder().empty() ? ". Check RESTIC_REPOSITORY"
                                                  : ". Check that its disk or share is mounted"));
  if (exit_status_ == "11")
    return fail(error(ErrorCode::kConflict, "another restic has locked " + where));
  if (exit_status_ == "12")
    return fail(ErrorCode::kUnauthentic,
                "wrong password for " + where + ". Correct RESTIC_PASSWORD, and run `" +
                    snapshot_command("setup", repository_.second) + " --env-file FILE`");
  return fail(error(ErrorCode::kFailed, exit_status_.empty()
                                            ? "restic's container has ended early"
                                            : "restic has ended with status " + exit_status_));
}

}  // namespace kith
