#include "copier/tree/notifier.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/inotify.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstring>

namespace kith::copier {
namespace {

constexpr uint32_t kNameEvents = IN_CREATE | IN_DELETE | IN_MOVED_FROM | IN_MOVED_TO;
constexpr uint32_t kWatchedEvents =
    kNameEvents | IN_MODIFY | IN_ATTRIB | IN_OPEN | IN_CLOSE_WRITE | IN_ONLYDIR;
/// The kernel's queue holds 16,384 events by default.
constexpr int kDrainEveryMs = 15;
constexpr size_t kMaxWatches = 250'000;
constexpr const char* kTooFewWatches =
    "there are too few inotify watches for its folders. Run `sysctl "
    "fs.inotify.max_user_watches=1048576`, and add that setting to /etc/sysctl.d";

}  // namespace

bool Notices::is_in_new_folder(std::string path) const {
  while (!path.empty()) {
    path = split_path(path).first;
    if (const auto above = paths.find(path); above != paths.end() && (above->second & kBelow) != 0)
      return true;
  }
  return false;
}

Notifier::Notifier(size_t most)
    : most_(most), fd_(inotify_init1(IN_NONBLOCK | IN_CLOEXEC)), stop_(eventfd(0, EFD_CLOEXEC)) {
  if (!fd_ || !stop_) return;
  thread_ = std::thread([this] {
    std::array<pollfd, 2> waits = {{{stop_.get(), POLLIN, 0}, {fd_.get(), POLLIN, 0}}};
    while (waits[0].revents == 0) {
      (void)poll(waits.data(), waits.size(), -1);
      (void)poll(waits.data(), 1, kDrainEveryMs);
      const std::lock_guard lock(mutex_);
      drain();
    }
  });
}

Notifier::~Notifier() {
  if (!thread_.joinable()) return;
  (void)eventfd_write(stop_.get(), 1);
  thread_.join();
}

size_t Notifier::read_limit() {
  return limit_ = most_ != 0 ? most_ : usual_limit();
}

bool Notifier::has_room_for(size_t folders) {
  const std::lock_guard lock(mutex_);
  return folders_.size() + folders <= read_limit();
}

Watch& Notifier::largest() const {
  std::map<Watch*, size_t> counts;
  for (const auto& [id, folder] : folders_) ++counts[folder.watch];
  return *std::ranges::max_element(counts, {}, [](const auto& one) { return one.second; })->first;
}

size_t Notifier::usual_limit() {
  const std::string all = read_file("/proc/sys/fs/inotify/max_user_watches").value_or("8192");
  return std::min<size_t>(kMaxWatches, std::strtoul(all.c_str(), nullptr, 10) / 2);
}

void Notifier::catch_up() {
  const std::lock_guard lock(mutex_);
  drain();
}

void Notifier::lose_events() {
  const std::lock_guard lock(mutex_);
  drain();
  for (Watch* watch : watches_) (watch->notices_ = {}).lost = true;
}

void Notifier::drain() {
  std::array<char, 64 * 1024> buffer;
  // A read that leaves room has emptied the queue.
  for (size_t got = buffer.size(); got > buffer.size() / 2;) {
    got = static_cast<size_t>(std::max<ssize_t>(0, read(fd_.get(), buffer.data(), buffer.size())));
    inotify_event event{};
    for (size_t at = 0; at < got; at += sizeof event + event.len) {
      std::memcpy(&event, &buffer[at], sizeof event);
      if ((event.mask & IN_Q_OVERFLOW) != 0)
        for (Watch* watch : watches_) watch->notices_.lost = true;
      const auto [first, end] = folders_.equal_range(event.wd);
      for (auto one = first; one != end; ++one)
        one->second.watch->hear(event.mask, event.cookie, one->second.path,
                                event.len == 0 ? "" : &buffer[at + sizeof event]);
      if ((event.mask & IN_IGNORED) != 0) folders_.erase(event.wd);
    }
    if (got != 0) std::ranges::for_each(watches_, &Watch::ring_if_changed);
  }
}

Watch::Watch(Notifier& notifier) : notifier_(notifier) {
  const std::lock_guard lock(notifier_.mutex_);
  (void)notifier_.read_limit();
  notifier_.watches_.insert(this);
}

Watch::~Watch() {
  const std::lock_guard lock(notifier_.mutex_);
  notifier_.watches_.erase(this);
  remove_folders();
}

void Watch::remove_folders() {
  auto& folders = notifier_.folders_;
  for (auto one = folders.begin(); one != folders.end();) {
    const bool own = one->second.watch == this;
    if (own && folders.count(one->first) == 1) inotify_rm_watch(notifier_.fd_.get(), one->first);
    one = own ? folders.erase(one) : std::next(one);
  }
}

Status Watch::add(int folder, const std::string& path) {
  if (!notifier_.fd_)
    return fail(
        "inotify is not available. Raise the sysctl fs.inotify.max_user_instances, and restart "
        "kith");
  const std::lock_guard lock(notifier_.mutex_);
  if (!health_) return health_;
  const int id = inotify_add_watch(
      notifier_.fd_.get(), ("/proc/self/fd/" + std::to_string(folder)).c_str(), kWatchedEvents);
  if (id < 0) return fail(kTooFewWatches);
  const auto [first, end] = notifier_.folders_.equal_range(id);
  const auto own =
      std::find_if(first, end, [&](const auto& one) { return one.second.watch == this; });
  if (own != end) {
    own->second.path = path;
    return {};
  }
  notifier_.folders_.emplace(id, Notifier::Folder{this, path});
  if (const size_t used = notifier_.folders_.size();
      used <= notifier_.limit_ || used <= notifier_.read_limit())
    return {};
  Watch& loser = notifier_.largest();
  loser.remove_folders();
  loser.notices_.lost = true;
  loser.health_ =
      fail(ErrorCode::kTooLarge, notifier_.limit_ == kMaxWatches
                                     ? "the copies on this host have more than 250,000 folders"
                                     : kTooFewWatches);
  return health_;
}

Status Watch::health() const {
  const std::lock_guard lock(notifier_.mutex_);
  return health_;
}

void Watch::hear(uint32_t mask, uint32_t cookie, const std::string& folder, const char* name) {
  const bool of_folder = (mask & IN_ISDIR) != 0;
  if ((mask & IN_UNMOUNT) != 0 || ((mask & IN_IGNORED) != 0 && folder.empty()))
    notices_.lost = true;
  if ((mask & (IN_UNMOUNT | IN_IGNORED)) != 0 || ((mask & IN_OPEN) != 0 && of_folder)) return;
  std::string path = *name == 0 ? folder : join_path(folder, name);
  if ((mask & IN_OPEN) != 0) {
    if (notices_.opened.size() < Notices::kMaxOpened)
      notices_.opened.insert(std::move(path));
    else
      notices_.opened_lost = true;
    return;
  }
  if ((mask & IN_MOVED_TO) != 0 || ((mask & IN_CREATE) != 0 && of_folder))
    notices_.opened_lost = true;
  if ((mask & ~uint32_t{IN_ISDIR}) == IN_ATTRIB &&
      notices_.paths.size() >= Notices::kMaxPaths / 2) {
    notices_.more_touched = true;
    return;
  }
  if (notices_.paths.size() >= Notices::kMaxPaths) {
    notices_.lost = true;
    return;
  }
  const bool arrives = (mask & IN_MOVED_TO) != 0 && cookie != 0 && cookie == last_left_.first;
  if (arrives) notices_.sources[path] = last_left_.second;
  if ((mask & IN_MOVED_FROM) != 0) last_left_ = {cookie, path};
  uint8_t& flags = notices_.paths[std::move(path)];
  if ((mask & kNameEvents) != 0)
    flags |= arrives                       ? Notices::kArrived
             : (mask & IN_MOVED_FROM) != 0 ? Notices::kLeft
                                           : Notices::kReplaced;
  if ((mask & IN_ATTRIB) != 0) flags |= Notices::kTouched;
  if (of_folder && (mask & kNameEvents) != 0) flags |= Notices::kBelow;
  if (!of_folder && (mask & IN_MODIFY) != 0) flags |= Notices::kWritten;
  if ((mask & IN_CLOSE_WRITE) != 0) flags |= Notices::kClosed;
}

void Watch::ring_if_changed() {
  if (alarm_ && (!notices_.paths.empty() || notices_.lost)) std::exchange(alarm_, {})();
}

void Watch::set_alarm(std::function<void()> alarm) {
  const std::lock_guard lock(notifier_.mutex_);
  alarm_ = std::move(alarm);
  ring_if_changed();
}

Notices Watch::take() {
  const std::lock_guard lock(notifier_.mutex_);
  notifier_.drain();
  return std::exchange(notices_, {});
}

bool Watch::renamed(std::string path) {
  const std::lock_guard lock(notifier_.mutex_);
  notifier_.drain();
  for (; !path.empty(); path = split_path(path).first)
    if (const auto at = notices_.paths.find(path);
        at != notices_.paths.end() && (at->second & Notices::kLeft) != 0)
      return true;
  return false;
}

bool Watch::only_touched(const std::vector<std::string>& paths) {
  const std::lock_guard lock(notifier_.mutex_);
  notifier_.drain();
  return !notices_.lost && std::ranges::all_of(paths, [this](const std::string& path) {
    const auto at = notices_.paths.find(path);
    return (at == notices_.paths.end() || at->second == Notices::kTouched) &&
           !notices_.is_in_new_folder(path);
  });
}

uint8_t Watch::take_writes(const std::string& path) {
  const std::lock_guard lock(notifier_.mutex_);
  const auto at = notices_.paths.find(path);
  if (at == notices_.paths.end()) return 0;
  const auto writes = static_cast<uint8_t>(at->second & (Notices::kWritten | Notices::kClosed));
  if (writes != 0) at->second = static_cast<uint8_t>((at->second ^ writes) | Notices::kReplaced);
  return writes;
}

bool Watch::silent(const std::function<bool(const std::string&)>& expected) const {
  const std::lock_guard lock(notifier_.mutex_);
  return notices_.paths.empty() && std::ranges::all_of(notices_.opened, expected) &&
         !notices_.lost && !notices_.opened_lost;
}

bool Watch::quiet() {
  const std::lock_guard lock(notifier_.mutex_);
  notifier_.drain();
  return notices_.paths.empty() && !notices_.lost;
}

}  // namespace kith::copier
