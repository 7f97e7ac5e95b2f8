#include "node/copies/copy_report.h"

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/old_disk.h"
#include "base/size_text.h"
#include "failover/copy_sets.h"
#include "failover/kept_data.h"
#include "node/copies/fitness.h"
#include "node/copies/ignored_data.h"
#include "node/copies/part_checks.h"
#include "node/copies/primary_role.h"
#include "node/store/work.h"
#include "projects/sync_report.h"
#include "report/answers.h"
#include "report/copy_warning.h"
#include "state/copy_standing.h"
#include "state/data_jobs.h"
#include "state/in_place.h"
#include "state/protection.h"

namespace kith {
namespace {

StorageView::Host with_copies(const Context& ctx, const NodeId& node) {
  const auto doc = ctx.catalog.copies().find(node);
  return {.id = node, .copies = doc == ctx.catalog.copies().end() ? nullptr : doc->second.get()};
}

/// What is wrong with one standby, if anything.
Reason standby_fault(const Context& ctx, const CopySet& set, const NodeId& node,
                     const std::vector<CopyLag>& lags) {
  const std::string name = ctx.catalog.name_of(node);
  const StandbyState state = set.record.standbys.at(node);
  const StorageView::Host standby = with_copies(ctx, node);
  if (ctx.work.hidden(node)) return {ReasonCode::kStandbyDown, set.slot(), name};
  if (state == StandbyState::kCopying || !has_whole_copy(standby, set.lead())) {
    const StorageItem* item = replaced_since(with_copies(ctx, set.primary), standby, set.items);
    return {ReasonCode::kStandbyIncomplete,
            set.slot(),
            name,
            {item == nullptr ? "" : ": it is from before " + item->text() + " was replaced"}};
  }
  if (set.record.flawed.contains(node)) {
    // While the primary is up, another warning names it.
    const CopiesDoc* primary = with_copies(ctx, set.primary).copies;
    const bool untold = ctx.work.hidden(set.primary) && primary != nullptr &&
                        primary->troubles.contains(set.name());
    return {ReasonCode::kStandbyUnfit,
            set.slot(),
            name,
            {"its copy has a flaw" + (untold ? ", from " + primary->troubles.at(set.name()) : "")}};
  }
  const PublishedCopy* record = standby.copies->find(set.lead().front());
  if (state == StandbyState::kCurrent && !record->stale) return {};
  const auto lag = std::ranges::find_if(
      lags, [&](const CopyLag& one) { return one.node == node && one.item == set.lead().front(); });
  const bool stale = state == StandbyState::kStale || record->stale;
  return {stale ? ReasonCode::kStandbyStale : ReasonCode::kStandbyLags,
          set.slot(),
          name,
          {lag == lags.end() ? "" : " by " + span_text(lag->lag)}};
}

/// What happens, or what a user can do, while the primary is unfit.
std::string way_out(const Context& ctx, const CopySet& set) {
  for (const auto& [node, state] : set.record.standbys) {
    if (!has_whole_copy(with_copies(ctx, node), set.lead()) || ctx.work.hidden(node) ||
        set.obstacles.contains(node) || start_doubt(ctx.catalog.info(node)) != nullptr)
      continue;
    const std::string name = ctx.catalog.name_of(node);
    if (set.fails_over() && state != StandbyState::kStale && state != StandbyState::kCopying)
      return (set.record.standbys.size() > 1 ? "A standby" : name) + " takes over after " +
             span_text(Fitness::kPatience);
    return "After " + span_text(Fitness::kPatience) + ", " + set.subject().move_command(name) +
           " starts it on the copy there, without the writes since that was made. To keep "
           "those writes, repair " +
           ctx.catalog.name_of(set.owner()) + " instead";
  }
  return "No standby can take over";
}

/// What a set with too few copies lacks.
std::string standby_advice(const Context& ctx, const CopySet& set) {
  for (const NodeId& node : set.candidates)
    if (node != set.primary && !set.record.standbys.contains(node) && ctx.work.hidden(node))
      return ctx.catalog.name_of(node) + " could hold another, but is down";
  return "A standby needs another host that is up, meets the constraints and has the same "
         "architecture";
}

/// Projects that share a folder are one set.
std::set<std::string> projects_of(const Context& ctx, const CopySet& set) {
  std::set<std::string> out;
  for (const SlotKey& member : set.members) {
    const auto doc = ctx.catalog.services().find(member.service);
    if (doc == ctx.catalog.services().end() || !doc->second->spec.labels.contains(kStackNameLabel))
      return {};
    out.insert(doc->second->spec.labels.at(kStackNameLabel));
  }
  return out;
}

void report_set(const Context& ctx, const CopySet& set, const CopierFacts& facts,
                const std::vector<CopyLag>& lags, StatusReport& report) {
  const Subject subject = set.subject();
  const std::string about = "data of " + subject.text() + ": ";
  const auto warn = [&](const Reason& reason) { report.warn(about, reason); };
  if (set.fault) warn(set.fault);
  if (!set.alone.none()) warn({ReasonCode::kRunsAlone, set.slot(), ctx.catalog.name_of(set.alone)});
  for (const auto& [node, doc] : ctx.catalog.copies())
    if (const auto trouble = doc->troubles.find(set.name());
        trouble != doc->troubles.end() && !ctx.work.hidden(node))
      warn({ReasonCode::kCopierTrouble, set.slot(), doc->name, {trouble->second}});
  for (const PartFate& part : set.fates)
    for (const auto& [node, doc] : ctx.catalog.copies())
      if (const auto trouble = doc->troubles.find(part.items.front().name);
          trouble != doc->troubles.end() && !ctx.work.hidden(node) && !part.users().empty()) {
        const Reason reason{ReasonCode::kCopierTrouble, {}, doc->name, {trouble->second}};
        report.warn(kProjectCopyWarning, set.name(), about + reason.text(), doc->name);
      }
  if (set.items.empty()) return;
  for (const auto& [node, doc] : ctx.catalog.copies())
    for (const IgnoredData& data : doc->ignored)
      if (set.record.standbys.contains(node) && std::ranges::binary_search(set.items, data.item)) {
        const std::set<std::string> projects = projects_of(ctx, set);
        const std::string text =
            ignored_data_text(data, doc->name, projects, subject, ctx.now.wall);
        report.warn("data_ignored", data.item.name, text, doc->name).project =
            projects.empty() ? "" : *projects.begin();
      }
  if (const CopiesDoc* primary = with_copies(ctx, set.primary).copies)
    for (const ExposedCopy& copy : primary->exposed)
      if (set.record.standbys.contains(copy.standby) &&
          std::ranges::count(set.items, copy.item) != 0) {
        const std::string host = ctx.catalog.name_of(copy.standby);
        report.warn("copy_exposed", copy.item.name, about + "copying to " + host + ": " + copy.why,
                    host);
      }
  if (const auto unfit = set.unfit.find(set.owner()); unfit != set.unfit.end())
    warn({ReasonCode::kPrimaryUnfit,
          set.slot(),
          ctx.catalog.name_of(unfit->first),
          {unfit->second.cause, way_out(ctx, set)}});
  for (const auto& [node, unfit] : set.unfit)
    if (node != set.owner() && !set.record.standbys.contains(node)) {
      const std::string host = ctx.catalog.name_of(node);
      report.warn("host_unfit", host,
                  host + " can no longer hold a copy of " + subject.text() + ": " + unfit.cause,
                  host);
    }
  CopySetEntry entry{set.name(), set.policy.count,
                     set.primary.none() || ctx.work.hidden(set.primary) ? 0U : 1U};
  for (const auto& [node, state] : set.record.standbys) {
    const Reason fault = standby_fault(ctx, set, node, lags);
    const auto follows = [&, &standby = node](const PartFate& part) {
      return part.follows_to.contains(standby);
    };
    if (fault)
      warn(fault);
    else if (std::ranges::all_of(set.fates, follows))
      ++entry.current;
    if (const auto obstacle = set.obstacles.find(node); obstacle != set.obstacles.end())
      warn({ReasonCode::kStandbyUnfit, set.slot(), ctx.catalog.name_of(node), {obstacle->second}});
    if (const CopyLink* link = link_to(facts, set, node); link != nullptr && link->sends) {
      entry.sent_bytes += link->sent_bytes;
      entry.pauses += link->pauses;
      entry.last_pause = std::max(entry.last_pause, link->last_pause);
      entry.longest_pause = std::max(entry.longest_pause, link->longest_pause);
    }
  }
  const auto slowed = std::ranges::find_if(facts.links, [&](const CopyLink& link) {
    return !link.part && link.items == set.items && !link.slowed.empty();
  });
  // With fates, that is an objection of the project that it concerns.
  if (slowed != facts.links.end() && !set.has_fates()) {
    const Reason slow{ReasonCode::kCopierTrouble,
                      set.slot(),
                      ctx.setup.name,
                      {"copying is slow, because " + slowed->slowed}};
    warn(slow);
    report.symptoms.push_back({.code = std::string(slow.name()),
                               .subject = set.name(),
                               .text = report.warnings.back(),
                               .service = slow.slot.service,
                               .local = true});
  }
  if (set.primary.none())
    warn({ReasonCode::kNoStandby, set.slot()});
  else if (set.record.standbys.size() + 1 < set.policy.count)
    warn({ReasonCode::kTooFewCopies,
          set.slot(),
          {},
          {std::to_string(set.record.standbys.size() + 1), std::to_string(set.policy.count),
           standby_advice(ctx, set)}});
  report.copy_sets.push_back(std::move(entry));
}

/// The items whose lag is each project's.
ItemsByProject items_by_project(const Context& ctx, const CopySet& set) {
  if (set.policy.unit) return unit_items_by_project(set);
  ItemsByProject out;
  for (const std::string& project : projects_of(ctx, set)) out[project] = set.items;
  if (out.empty()) out[set.name()] = set.items;
  return out;
}

void report_projects(const Context& ctx, const CopySet& set, const CopierFacts& facts,
                     StatusReport& report) {
  const auto projects = items_by_project(ctx, set);
  const CopiesDoc* primary =
      ctx.work.hidden(set.primary) ? nullptr : with_copies(ctx, set.primary).copies;
  if (primary != nullptr) report_sync(set, *primary, projects, report);
  for (const auto& [node, state] : set.record.standbys) {
    const std::string there = ctx.catalog.name_of(node);
    const CopyWitness witness{ctx.self(), node,    ctx.now,
                              &facts,     primary, with_copies(ctx, node).copies};
    for (const auto& [project, items] : projects) {
      const CopyStanding standing = witness.standing(items);
      report.project_copies.push_back({project, set.name(), there, standing.lag, standing.backlog});
    }
    // With fates, that is an objection of the project that it concerns.
    if (set.has_fates() || ctx.work.hidden(node)) continue;
    if (const CopyStanding whole = witness.standing(set.items); whole.room_warning() != nullptr)
      report.warn(
          whole.room_warning(), set.name(),
          "the copy of " + set.subject().text() + " on " + there + " lags. " + whole.backlog.text(),
          there);
  }
}

void report_large_files(const CopierFacts& facts, StatusReport& report) {
  std::set<std::string> obstacles;
  for (const CopyLink& link : facts.links)
    if (!link.whole_reads.empty()) obstacles.insert(link.whole_reads);
  const bool ranges = std::ranges::any_of(facts.links, &CopyLink::ranges);
  if (ranges)
    report.notes.emplace_back("copies from this host read only the changed ranges of large files");
  for (const std::string& obstacle : obstacles)
    report.notes.push_back(std::string("copies from this host read ") + (ranges ? "some " : "") +
                           "large files whole, which makes standbys lag: " + obstacle);
}

/// With the record of the host that keeps each. kith's own records expire, and are left out.
std::vector<std::pair<const CopiesDoc*, const KeptCopy&>> users_kept_copies(const Context& ctx) {
  std::vector<std::pair<const CopiesDoc*, const KeptCopy&>> out;
  for (const auto& [node, doc] : ctx.catalog.copies())
    for (const KeptCopy& kept : doc->kept)
      if (ctx.catalog.roster().contains(node) && !is_definition(kept.item))
        out.emplace_back(doc.get(), kept);
  return out;
}

std::string kept_json(const KeptCopy& kept) {
  constexpr std::array kForms = {"whole", "differences", "good_files"};
  KeptCopyAnswer out{.id = escape_controls(kept.id),
                     .name = escape_controls(kept.name()),
                     .path = escape_controls(kept.path),
                     .volume = escape_controls(kept.item.name),
                     .form = kForms.at(static_cast<size_t>(kept.form)),
                     .files = kept.files,
                     .partial = kept.partial,
                     .power_cut = kept.form == KeptCopy::Form::kGoodFiles && kept.diverged};
  if (kept.bytes >= 0) out.bytes = kept.bytes;
  for (const std::string& name : kept.names) out.names.push_back(escape_controls(name));
  return dump(answer_json(out));
}

}  // namespace

void report_copies(const Context& ctx, const CopierFacts& facts, StatusReport& report) {
  const std::vector<CopyLag> lags = copy_lags(facts, ctx.self(), ctx.now);
  for (const CopySet& set : ctx.work.storage().copy_sets) {
    report_set(ctx, set, facts, lags, report);
    report_projects(ctx, set, facts, report);
    for (const CopyLag& one : lags)
      if (set.record.standbys.contains(one.node) &&
          std::ranges::binary_search(set.items, one.item) && !is_anchor(one.item))
        report.copies.push_back({one.item.name, ctx.catalog.name_of(one.node), one.lag});
  }
  report_large_files(facts, report);
  size_t kept = 0;
  for (const auto& [doc, one] : users_kept_copies(ctx)) {
    if (one.form != KeptCopy::Form::kGoodFiles &&
        std::ranges::count(doc->lost_branches, one.branch) != 0) {
      report.warn(
          "two_histories", one.name(),
          "two hosts wrote to " + one.item.text() + " around a start with --alone. The writes of " +
              doc->name +
              " are kept data there, and are not in use. `kith volume prune --dry-run` lists them");
      continue;
    }
    if (one.form != KeptCopy::Form::kGoodFiles) {
      // The user has caused these two kinds, but may not have meant to lose a disk's files.
      const bool lost = one.id.starts_with(kOldDiskPrefix) && one.files != 0;
      kept += (one.earlier() && !lost) || one.id.starts_with(kReplacedCopyPrefix) ? 0 : 1;
      continue;
    }
    Symptom& damage = report.warn(
        "files_damaged", one.item.name,
        "files of " + one.item.text() +
            (one.diverged ? " changed in a power cut of its primary, by a last write or by damage"
                          : " seem damaged on its primary") +
            (one.names.empty() ? "" : ", such as " + one.names.front()) + ". " + doc->name +
            " has their previous versions as kept data, which `kith volume prune --dry-run` lists. "
            "`kith conflicts` shows the command that restores them");
    if (one.diverged) damage.urgency = Urgency::kPassing;
  }
  if (kept == 0) return;
  Symptom& review = report.warn(
      "copies_kept", {},
      std::to_string(kept) + (kept == 1 ? " copy of a volume was" : " copies of volumes were") +
          " kept instead of being overwritten. Kept data may hold writes that "
          "exist nowhere else; list it with `kith volume prune --dry-run`");
  review.urgency = Urgency::kPassing;
}

std::vector<ConflictEntry> kept_copies(const Context& ctx) {
  std::vector<ConflictEntry> out;
  for (const auto& [doc, kept] : users_kept_copies(ctx)) {
    std::string winner;
    for (const CopySet& set : ctx.work.storage().copy_sets)
      if (!set.primary.none() && std::ranges::binary_search(set.items, kept.item))
        winner = ctx.catalog.name_of(set.primary);
    out.push_back({"volume/" + kept.name(), kept.since, doc->name, kept.since, winner,
                   kept_json(kept), kept_reason(kept)});
  }
  return out;
}

}  // namespace kith
