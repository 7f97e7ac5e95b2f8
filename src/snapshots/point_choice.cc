#include "snapshots/point_choice.h"

#include <algorithm>
#include <map>

#include "state/in_place.h"

namespace kith {
namespace {

bool shares_an_item(const std::vector<StorageItem>& one, const std::vector<StorageItem>& other) {
  return std::ranges::find_first_of(one, other) != one.end();
}

const PointSubject::Data* data_in(const PointSubject& subject, const PointSeries& series) {
  const auto data = std::ranges::find_if(subject.data, [&](const PointSubject::Data& one) {
    return one.holders.contains(series.host) && shares_an_item(one.items, series.items);
  });
  return data == subject.data.end() ? nullptr : &*data;
}

/// A project of a host cannot be restored without its definition.
bool is_essential(const PointSubject& subject, const PointSeries& series) {
  return subject.member.empty() ||
         std::ranges::count(series.items, HostUnit{subject.project}.definition(subject.member)) !=
             0;
}

}  // namespace

std::optional<PointSubject> former_subject(const std::string& name,
                                           const std::vector<PointSubject>& present,
                                           const std::vector<PointSeries>& all) {
  std::vector<const PointSeries*> own;
  for (const PointSeries& series : all)
    if (const auto members = projects_defined_in(series.items);
        !series.times.empty() &&
        (members.empty() ? series.project == name : std::ranges::count(members, name) != 0))
      own.push_back(&series);
  if (own.empty()) return std::nullopt;
  std::ranges::sort(own, std::greater(), [](const auto* one) { return one->times.back(); });
  const std::string& project = own.front()->project;
  PointSubject out{project, project == name ? "" : name, project != name};
  const auto host = std::ranges::find(present, project, &PointSubject::project);
  for (const PointSeries* series : own) {
    PointSubject::Data data = host == present.end()
                                  ? PointSubject::Data{{}, series->host, {series->host}}
                                  : host->data.front();
    data.items = series->items;
    out.data.push_back(std::move(data));
  }
  return out;
}

std::vector<PointSeries> series_of(const PointSubject& subject,
                                   const std::vector<PointSeries>& all) {
  std::vector<PointSeries> out;
  for (const PointSeries& series : all)
    if (series.project == subject.project && !series.times.empty() &&
        data_in(subject, series) != nullptr)
      out.push_back(series);
  return out;
}

PointRange range_of(const PointSubject& subject, const std::vector<PointSeries>& series) {
  PointRange out;
  std::map<StorageItem, size_t> counts;
  std::set<int64_t> beginnings;
  for (const PointSeries& one : series) {
    if (!is_essential(subject, one)) continue;
    beginnings.insert(one.times.front());
    out.newest = std::max(out.newest, one.times.back());
    for (const StorageItem& item : one.items)
      out.count = std::max(out.count, counts[item] += one.times.size());
  }
  const auto first = std::ranges::find_if(beginnings, [&](int64_t time) {
    return !choose_points(subject, series, time, false).parts.empty();
  });
  out.oldest = first == beginnings.end() ? out.newest : *first;
  return out;
}

PointChoice choose_points(const PointSubject& subject, const std::vector<PointSeries>& series,
                          int64_t time, bool for_path) {
  std::vector<std::pair<int64_t, const PointSeries*>> candidates;
  for (const PointSeries& one : series)
    if (const auto after = std::ranges::upper_bound(one.times, time);
        after != one.times.begin() && (for_path || is_essential(subject, one)))
      candidates.emplace_back(*std::prev(after), &one);
  std::ranges::sort(candidates, std::greater(), [&](const auto& one) {
    return std::pair(is_essential(subject, *one.second), one.first);
  });
  PointChoice out;
  if (candidates.empty() || !is_essential(subject, *candidates.front().second)) return out;
  for (const auto& [at, one] : candidates) {
    if (shares_an_item(one->items, out.items)) continue;
    out.at = std::max(out.at, at);
    out.items.insert(out.items.end(), one->items.begin(), one->items.end());
    const NodeId& primary = data_in(subject, *one)->primary;
    const auto part = std::ranges::find(out.parts, primary, &PointChoice::Part::primary);
    (part == out.parts.end() ? out.parts.emplace_back(PointChoice::Part{primary, {}}) : *part)
        .points.push_back({one->host, at});
  }
  // Old images would start on the newer data of the rest.
  const auto begins_later = [&](const PointSeries& one) {
    return is_essential(subject, one) && !shares_an_item(one.items, out.items);
  };
  return !for_path && std::ranges::any_of(series, begins_later) ? PointChoice{} : out;
}

}  // namespace kith
