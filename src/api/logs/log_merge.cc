#include "api/logs/log_merge.h"

#include <algorithm>
#include <utility>

#include "base/time_text.h"

namespace kith {
namespace {

/// Up to the first space, which goes from `text` with it.
std::string_view cut_word(std::string_view& text) {
  const size_t end = std::min(text.find(' '), text.size());
  const std::string_view word = text.substr(0, end);
  text.remove_prefix(std::min(end + 1, text.size()));
  return word;
}

}  // namespace

LogMerge::LogMerge(const LogQuery& query, bool for_node)
    : service_(query.service),
      timestamps_(query.timestamps),
      details_(query.details),
      raw_(query.tty && !for_node),
      for_node_(for_node) {}

void LogMerge::know(std::set<std::string> tasks) {
  progress_.keep(tasks);
  known_ = std::move(tasks);
  std::erase_if(given_up_, [&](const std::string& task) { return known_.contains(task); });
}

bool LogMerge::shows(const std::string& task) const {
  return !details_ || known_.contains(task);
}

void LogMerge::pass_on(const std::string& task, LogOutput output, std::string_view text) {
  std::string_view words = text;
  const std::string_view stamp = cut_word(words);
  if (stamp != kNoStamp && !progress_.take(task, output, stamp)) return;
  std::string line;
  if (for_node_)
    line = task + " " + std::string(text);
  else
    line = stamp != kNoStamp && timestamps_ ? text : words;
  ready_ += raw_ ? line : log_frame(output, line);
}

void LogMerge::pass_on_or_hold(LogOutput output, std::string_view line, Held& held) {
  const std::string task(cut_word(line));
  if (shows(task)) return pass_on(task, output, line);
  if (!given_up_.contains(task)) held.push_back({task, output, std::string(line)});
}

void LogMerge::say(const std::string& task, const std::string& node_id, const std::string& words,
                   WallTime now) {
  if (!for_node_ && !shows(task)) return;
  std::string line = "kith: this log ends here: " + words + "\n";
  if (details_) line = with_origin(" " + line, {node_id, service_, task}, false);
  if (timestamps_) line = rfc3339(now) + " " + line;
  pass_on(task, LogOutput::kStderr, std::string(kNoStamp) + " " + line);
}

void LogMerge::release(Held& held) {
  for (Words& words : std::exchange(held, {})) {
    if (shows(words.task))
      pass_on(words.task, words.output, words.text);
    else if (!given_up_.contains(words.task))
      held.push_back(std::move(words));
  }
}

void LogMerge::give_up(const Held& held) {
  for (const Words& words : held) given_up_.insert(words.task);
}

std::string LogMerge::first_stamp(const Held& held) {
  std::string first;
  for (const Words& words : held) {
    std::string_view text = words.text;
    const std::string stamp(cut_word(text));
    if (stamp != kNoStamp && (first.empty() || stamp < first)) first = stamp;
  }
  return first;
}

std::string LogMerge::ready() {
  return std::exchange(ready_, {});
}

}  // namespace kith
