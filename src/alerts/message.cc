#include "alerts/message.h"

#include <algorithm>
#include <array>
#include <cassert>
#include <ctime>
#include <tuple>

#include "base/escape.h"
#include "base/listed.h"
#include "base/size_text.h"
#include "base/text.h"

namespace kith::alerts {
namespace {

constexpr size_t kMaxHeadline = 200;
constexpr size_t kMaxContext = 140;
constexpr size_t kMaxSignature = 160;
constexpr size_t kMaxText = 3900;      // ntfy and Telegram take 4,096
constexpr size_t kMaxChatText = 1900;  // Discord takes 2,000 characters

std::string utc_minute(WallTime at) {
  const std::time_t seconds = at.ms / 1000;
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%F %R UTC", &parts)};
}

Message::Status status_for(const std::string& receiver, const Incident& one) {
  using enum Message::Status;
  if (one.kind == Incident::Kind::kEvent) return kEvent;
  if (one.state != Incident::State::kOpen) return kResolved;
  return one.reminder && one.known_to(receiver) ? kReminder : kFiring;
}

bool is_member(const Site& site, const std::string& host) {
  return std::ranges::count(site.hosts, host, &Host::name) != 0;
}

std::string headline(const Site& site, const Message::Item& item) {
  const std::string& host = item.incident.host;
  if (item.host_back) return host + " is back";
  // It can fail again before the message about its recovery is sent.
  if (item.status == Message::Status::kResolved && item.incident.code == kHostDown)
    return host + (is_member(site, host) ? " was back, but is down again"
                                         : " is no longer in the cluster");
  if (item.again) return "Ended, and began again: " + item.incident.title;
  if (item.status == Message::Status::kReminder) return "Reminder: " + item.incident.title;
  if (item.status == Message::Status::kResolved) return "Resolved: " + item.incident.title;
  return item.incident.title;
}

std::string paragraph(const Site& site, const Receiver& to, const Message::Item& item,
                      bool host_well) {
  const Incident& one = item.incident;
  const bool resolved = item.status == Message::Status::kResolved;
  const bool event = item.status == Message::Status::kEvent;
  std::string out = headline(site, item) + "\n";
  if (!one.details.empty() && !resolved) out += one.details + "\n";
  if (!one.details.empty() && resolved && !one.known_to(to.name))
    out += "It ended before this alert could be delivered. The alert said:\n" + one.details + "\n";
  if (event && host_well) out += one.host + " is up now. ";
  out += (event ? "At " : resolved ? "From " : "Since ") + utc_minute(item.began());
  if (resolved && one.changed > one.began)
    out += ", for " + span_text(std::chrono::milliseconds(one.changed.ms - one.began.ms)) +
           (one.code == kHostDown && is_member(site, one.host)
                ? ", until it was fully in service again"
                : "");
  return out + (one.flaps > 1 && !resolved ? ". This has happened repeatedly.\n\n" : ".\n\n");
}

std::string context(const std::string& label, const std::string& titles) {
  return titles.empty() ? "" : plain_line(label + titles, kMaxContext) + "\n";
}

/// In a partition each side sends, so the reader must be able to tell them apart.
std::string signature(const Site& site) {
  std::vector<std::string> others;
  for (const Host& host : site.hosts)
    if (host.reachable && host.id != site.self) others.push_back(host.name);
  std::string out = "Sent by " + site.find(site.self)->name + " of cluster " + site.cluster;
  if (site.reach() < site.hosts.size())
    out += ", which reaches " + (others.empty() ? "no other host" : listed(others));
  return plain_line(out + ".", kMaxSignature);
}

Message titled(const Site& site, Message::Status status, std::string title) {
  if (title.ends_with('.')) title.pop_back();
  return {status, site.cluster, site.find(site.self)->name,
          plain_line("[" + site.cluster + "] " + title, kMaxHeadline)};
}

}  // namespace

std::string_view to_string(Message::Status status) {
  constexpr std::array<std::string_view, 5> kWords = {"firing", "event", "reminder", "resolved",
                                                      "test"};
  return kWords.at(static_cast<size_t>(status));
}

const Host* Site::find(const NodeId& id) const {
  const auto at = std::ranges::find(hosts, id, &Host::id);
  return at == hosts.end() ? nullptr : &*at;
}

bool Site::reaches(const NodeId& id) const {
  return find(id) != nullptr && find(id)->reachable;
}

bool Site::reaches(const std::string& name) const {
  return std::ranges::any_of(hosts,
                             [&](const Host& one) { return one.reachable && one.name == name; });
}

uint32_t Site::reach() const {
  return static_cast<uint32_t>(std::ranges::count(hosts, true, &Host::reachable));
}

Duration Site::delay() const {
  Duration out = std::chrono::hours(1);
  for (const Receiver& one : receivers)
    if (!one.is_heartbeat()) out = std::min(out, one.delay);
  return out;
}

Message compose(const Site& site, const Receiver& to, const Incidents& incidents,
                const std::set<IncidentId>& easing) {
  std::vector<Message::Item> owed;
  std::string lasting;
  std::string recovering;
  std::set<std::string> unwell;  // hosts
  for (const auto& [id, one] : incidents) {
    const bool open = one.state == Incident::State::kOpen;
    if (open && !easing.contains(id)) unwell.insert(one.host);
    if (one.owed_to(to.name))
      owed.push_back({id, one, status_for(to.name, one)});
    else if (open && one.known_to(to.name))
      (easing.contains(id) ? recovering : lasting) += " [" + one.title + "]";
  }
  assert(!owed.empty());
  for (Message::Item& item : owed) {
    if (item.status != Message::Status::kResolved) continue;
    item.host_back = item.incident.code == kHostDown && site.reaches(item.incident.host);
    item.again = std::ranges::any_of(incidents, [&](const auto& other) {
      return other.first.key == item.id.key && other.second.state == Incident::State::kOpen;
    });
  }
  std::ranges::sort(owed, {}, [](const Message::Item& item) {
    return std::tuple(item.status, item.incident.code != kHostDown, item.id);
  });

  // A phone shows only the title, which must not read as if all were well.
  const bool unfinished = owed.front().host_back && !lasting.empty();
  Message out = titled(site, owed.front().status,
                       headline(site, owed.front()) + (unfinished ? ", but not all is well" : ""));
  out.others_open = !lasting.empty();
  const std::string end =
      context("Still open:", lasting) + context("Recovering:", recovering) + signature(site);
  const auto full = [&](const Message::Item& item) {
    return paragraph(site, to, item,
                     site.reaches(item.incident.host) && !unwell.contains(item.incident.host));
  };
  const bool chat = to.format == Format::kSlack || to.format == Format::kDiscord;
  size_t room = (chat ? kMaxChatText : kMaxText) - end.size();
  // Headlines take precedence over all details but the first, so that one cause stays one message.
  const auto brief = [&](const Message::Item& item) {
    return item.id == owed.front().id ? full(item) : headline(site, item) + "\n\n";
  };
  for (const Message::Item& item : owed) {
    if (!out.items.empty() && brief(item).size() > room) break;
    room -= std::min(room, brief(item).size());
    out.items.push_back(item);
  }
  for (const Message::Item& item : out.items) {
    const std::string whole = full(item);
    const size_t more = whole.size() - brief(item).size();
    out.text += more <= room ? whole : brief(item);
    if (more <= room) room -= more;
  }
  out.text += end;
  if (!out.title.ends_with("...")) out.in_title = out.text.find('\n') + 1;
  return out;
}

Message test_message(const Site& site) {
  Message out = titled(site, Message::Status::kTest, "Test of kith's alerts");
  out.text = "This is a test. kith's alerts arrive here.\n\n" + signature(site);
  return out;
}

std::string plain_line(std::string_view text, size_t bytes) {
  constexpr std::string_view kMore = "...";
  std::string out = escape_controls(text);
  if (out.size() <= bytes) return out;
  return std::string(whole_characters(out, bytes - kMore.size())).append(kMore);
}

}  // namespace kith::alerts
