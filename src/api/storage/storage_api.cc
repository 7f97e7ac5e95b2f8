#include "api/storage/storage_api.h"

#include <algorithm>
#include <utility>

#include "api/error.h"
#include "api/exchange.h"
#include "api/filters.h"
#include "api/lookup.h"
#include "api/projects/project_json.h"
#include "api/storage/volume_list.h"
#include "base/advice.h"
#include "base/json.h"
#include "cluster/cluster_copies.h"
#include "cluster/cluster_storage.h"
#include "cluster/host_calls.h"
#include "failover/input.h"
#include "failover/outside_writers.h"
#include "failover/storage_hosts.h"
#include "io/http.h"
#include "probes/cluster_view.h"
#include "probes/elsewhere.h"
#include "state/in_place.h"

namespace kith {
namespace {

constexpr Duration kRemovalTime = std::chrono::minutes(10);

/// The one copy that the user means.
Answer<VolumeCopy> choose_copy(std::vector<VolumeCopy> copies, const StorageItem& item,
                               const std::string& node) {
  std::erase_if(copies, [&](const VolumeCopy& copy) {
    return copy.item != item ||
           (!node.empty() && copy.host != node && copy.node.docker_id() != node);
  });
  if (copies.empty())
    return refuse(404,
                  item.text() + " not found" + (node.empty() ? " on any host" : " on " + node));
  // A host may have other data under the name of its standby copy. That is removed second.
  if (copies.size() == 2 && copies[0].node == copies[1].node)
    return copies[copies[0].of_copier() ? 0 : 1];
  if (copies.size() == 1) return copies.front();
  std::vector<std::string> hosts;
  for (const VolumeCopy& copy : copies)
    hosts.push_back(node.empty() ? copy.host
                                 : copy.node.docker_id() +
                                       (copy.silent.empty() ? "" : " (" + copy.silent + ")"));
  return refuse(409, item.text() + " is on " + listed(hosts) + ". Name one with --node");
}

/// Why the copy may not be removed; empty if it may.
std::string objection(const VolumeCopy& copy, bool only_copy, bool force) {
  const std::string what = copy.item.text() + " on " + copy.host;
  const bool folder = copy.item.kind == StorageItem::Kind::kPath;
  if (!copy.containers.empty()) return what + " is in use by container " + listed(copy.containers);
  if (!copy.silent.empty())
    return force ? ""
                 : copy.host + " " + copy.silent + ", so " + copy.item.text() +
                       " cannot be removed there. If it is gone for good, --force makes the "
                       "cluster forget it, and a service that waits for it may then start empty";
  const std::string users = Subject::of(listed(copy.services)).with_kind();
  if (copy.role == "standby" && !copy.services.empty() && !force)
    return what + " is a standby copy of " + users + ". Add --force to delete it";
  if (copy.of_copier()) return {};
  if (folder && copy.facts.presence != Presence::kMissing &&
      copy.facts.presence != Presence::kEmpty)
    return "kith does not delete folders or files. Remove " + what + " yourself";
  if (!copy.services.empty() && (only_copy || copy.last_used || copy.role == "primary") && !force)
    return what + " holds the data of " + users +
           ". Remove the service first, or add --force to delete that data. " + kRemovalDeletes;
  return {};
}

/// Since the copy was judged. The removals before it may have taken minutes.
bool is_used_again(const VolumeCopy& copy, const std::set<StorageItem>& in_sets,
                   const ClusterCopies& copies) {
  if (in_sets.contains(copy.item)) return true;
  const auto now = copies.copier().copies.find(copy.item);
  return copy.record && now != copies.copier().copies.end() &&
         (now->second.role != copy.record->role || now->second.rank != copy.record->rank);
}

bool is_standby_copy(const PruneVerdict& one) {
  return one.copy.of_copier() && !one.copy.kept;
}

}  // namespace

bool StorageApi::admit(const ExchangePtr& exchange) {
  if (cluster_.storage() == nullptr)
    exchange->send_error(404, "page not found");
  else if (surveys_.size() + comparisons_.size() + removals_.size() >= kMaxUnderWay)
    exchange->send_error(503, "too many requests about storage are under way; try again");
  else
    return true;
  return false;
}

void StorageApi::survey(const StorageQuestion& question,
                        std::function<void(const Survey::Outcome&)> then, Duration patience) {
  const auto at = surveys_.emplace(surveys_.end());
  *at = std::make_unique<Survey>(
      loop_, cluster_, question,
      [this, at, then = std::move(then)](const Survey::Outcome& outcome) {
        const std::unique_ptr<Survey> over = std::move(*at);
        surveys_.erase(at);
        then(outcome);
      },
      patience);
}

void StorageApi::compare_all(const Comparisons::Wanted& wanted,
                             std::function<void(Comparisons::Found)> then) {
  if (wanted.empty()) return then({});
  const auto at = comparisons_.emplace(comparisons_.end());
  *at = std::make_unique<Comparisons>(loop_, cluster_, wanted,
                                      [this, at, then = std::move(then)](Comparisons::Found found) {
                                        const std::unique_ptr<Comparisons> over = std::move(*at);
                                        comparisons_.erase(at);
                                        then(std::move(found));
                                      });
}

bool StorageApi::pass_on(const ExchangePtr& exchange) {
  const std::string* name = exchange->request().query_value("node");
  if (name == nullptr) return false;
  const auto nodes = cluster_.nodes();
  const auto node = find_node(nodes, *name);
  if (!node) return refuse_with(exchange, node.error()), true;
  if (!(*node)->self) forward_(exchange, (*node)->view.id);
  return !(*node)->self;
}

void StorageApi::probe(const ExchangePtr& exchange) {
  if (pass_on(exchange)) return;
  exchange->collect(kMaxBody, [this, exchange](const Bytes& body) {
    auto question = question_from(std::string(as_text(body)));
    if (!question) return refuse_with(exchange, question.error());
    if (cluster_.storage() == nullptr) return exchange->send_error(404, "page not found");
    cluster_.storage()->probe(std::move(*question),
                              [exchange](const Result<StorageAnswer>& answer) {
                                if (!answer) return refuse_with(exchange, answer.error());
                                exchange->send_json(200, answer_json(*answer));
                              });
  });
}

void StorageApi::compare(const ExchangePtr& exchange) {
  exchange->collect(kMaxBody, [this, exchange](const Bytes& body) {
    auto wanted = comparisons_from_json(as_text(body));
    if (!wanted) return refuse_with(exchange, wanted.error());
    if (!admit(exchange)) return;
    compare_all({{cluster_.self(), std::move(*wanted)}}, [exchange](Comparisons::Found found) {
      exchange->send_json(200, differences_json(found.begin()->second));
    });
  });
}

void StorageApi::match(const ExchangePtr& exchange) {
  const std::string* given = exchange->request().query_value("name");
  const std::string name = given == nullptr ? "" : *given;
  if (name.empty() || (!name.starts_with('/') && name.find('/') != std::string::npos))
    return exchange->send_error(400, "name: '" + name + "' must be a volume or an absolute path");
  exchange->collect(kMaxBody, [this, exchange, name](const Bytes& body) {
    if (!admit(exchange)) return;
    cluster_.storage()->match_files(item_named(name), body,
                                    [exchange](const Result<std::string>& answer) {
                                      if (!answer) return refuse_with(exchange, answer.error());
                                      exchange->send_json(200, *answer);
                                    });
  });
}

void StorageApi::plan(const ExchangePtr& exchange) {
  exchange->collect(kMaxBody, [this, exchange](const Bytes& body) {
    const auto posted = parse_json(as_text(body));
    if (!posted) return refuse_with(exchange, posted.error());
    const auto is_text = [](const Json& one) { return one.is_string(); };
    if (!posted->is_array() || !std::all_of(posted->begin(), posted->end(), is_text))
      return exchange->send_error(400,
                                  "the body must be a list of service specs, each as a string");
    if (!admit(exchange)) return;
    const auto specs = posted->get<std::vector<std::string>>();
    const auto answer = [this, exchange, specs](const Survey::Outcome& outcome) {
      const auto services = cluster_.storage()->preview(specs, outcome.answers);
      if (!services) return refuse_with(exchange, services.error());
      exchange->send_json(200, plan_json(*services, specs, cluster_, outcome));
    };
    survey({.items = cluster_.storage()->items_of(specs), .users = true},
           [this, answer, specs](const Survey::Outcome& first) {
             // Sizes take time, and only a choice between copies needs them.
             const auto services = cluster_.storage()->preview(specs, first.answers);
             if (!services) return answer(first);
             StorageQuestion sizes{.items = {}, .measure = true, .compare = true};
             for (const ServicePreview& service : *services)
               for (const StorageNeed& need : service.needs)
                 if (need.data && service.storage_fault.code == ReasonCode::kSeveralCopies &&
                     std::ranges::count(sizes.items, need.item) == 0)
                   sizes.items.push_back(need.item);
             if (sizes.items.empty()) return answer(first);
             survey(sizes, [answer, merged = first](const Survey::Outcome& second) mutable {
               for (const auto& [node, found] : second.answers)
                 for (const auto& [item, facts] : found.items)
                   if (merged.answers.contains(node)) merged.answers[node].items[item] = facts;
               answer(merged);
             });
           });
  });
}

void StorageApi::plan_protection(const ExchangePtr& exchange) {
  exchange->collect(kMaxBody, [this, exchange](const Bytes& body) {
    if (!admit(exchange)) return;
    const auto read = read_protection_plan(std::string(as_text(body)), cluster_);
    if (!read) return refuse_with(exchange, read.error());
    survey(read->question(cluster_.storage()->items_of(read->specs())),
           [this, exchange, draft = *read](const Survey::Outcome& outcome) mutable {
             const auto services = cluster_.storage()->preview(draft.specs(), outcome.answers);
             const auto answer = services ? draft.answer(cluster_view(cluster_), outcome, *services)
                                          : fail(services.error());
             if (!answer) return refuse_with(exchange, answer.error());
             exchange->send_json(200, *answer);
           });
  });
}

void StorageApi::writers(const ExchangePtr& exchange) {
  if (!admit(exchange)) return;
  const std::string* wait = exchange->request().query_value("wait");
  const auto patience = wait == nullptr ? Survey::kPatience : duration_from(*wait);
  if (!patience || *patience <= Duration{} || *patience > Survey::kPatience)
    return exchange->send_error(400, "wait: '" + *wait + "' must be a time of at most 30s");
  const FailoverInput placement = cluster_.storage()->placement();
  const std::vector<DataOwner> owners = data_owners(placement.storage, placement.plan);
  const auto answer = [this, exchange, owners](Survey::Outcome outcome) {
    // Which storage is shared is on record, so no host has to look at its disks.
    for (const auto& [node, doc] : cluster_.storage()->remembered())
      if (const auto found = outcome.answers.find(node); found != outcome.answers.end())
        for (const auto& [item, kept] : doc->items) found->second.items[item] = {kept.presence};
    exchange->send_json(200, writers_json(owners, cluster_, outcome));
  };
  if (owners.empty()) return answer({});
  survey({.items = {}, .users = true}, answer, *patience);
}

void StorageApi::elsewhere(const ExchangePtr& exchange) {
  if (!admit(exchange)) return;
  const auto answer = [this, exchange](const Survey::Outcome& outcome,
                                       const std::shared_ptr<Elsewhere>& found) {
    std::vector<NodeEntry> hosts = docker_hosts(cluster_);
    std::erase_if(hosts, [&](const NodeEntry& one) {
      return one.self || !outcome.answers.contains(one.view.id);
    });
    if (hosts.empty()) return exchange->send_json(200, to_json(*found));
    const auto waiting = std::make_shared<size_t>(hosts.size());
    for (const NodeEntry& host : hosts) {
      const auto at = listings_.emplace(listings_.end());
      *at = client_of_host(loop_, cluster_, host.view.id)
                .request(json_request("GET", "/images/json"), {.timeout = Survey::kPatience},
                         [this, at, exchange, found, waiting](const Result<HttpResponse>& listed) {
                           found->add_images(body_or_error(listed).value_or(""));
                           const HttpCall over = std::move(*at);
                           listings_.erase(at);
                           if (--*waiting == 0) exchange->send_json(200, to_json(*found));
                         });
    }
  };
  survey({.items = {}}, [this, answer](const Survey::Outcome& outcome) {
    const NodeId self = cluster_.self();
    const auto& records = cluster_.storage()->copies().records();
    const CopySources sources = copy_sources(records, outcome.answers, self);
    const auto found = std::make_shared<Elsewhere>();
    for (const auto& [item, source] : sources) found->sources.push_back(source);
    Comparisons::Wanted wanted;
    if (const auto own = records.find(self); own != records.end())
      for (const auto& [item, record] : own->second->copies)
        if (auto one = comparison_for(sources, item, record.copy);
            one && record.copy.role == CopyRole::kStandby && !record.copy.at_own_path &&
            !is_definition(item))
          wanted[self].push_back(std::move(*one));
    compare_all(wanted, [answer, outcome, found, self](Comparisons::Found compared) {
      found->differences = std::move(compared[self]);
      answer(outcome, found);
    });
  });
}

StorageQuestion StorageApi::question_about(const std::string& name, bool sizes) const {
  const bool all = name.empty();
  std::set<StorageItem> items;
  if (!all) items.insert(item_named(name));
  for (const auto& [node, doc] : cluster_.storage()->remembered())
    for (const auto& [item, kept] : doc->items)
      if (all && item.kind == StorageItem::Kind::kPath && kept.used != 0) items.insert(item);
  for (const auto& [node, doc] : cluster_.storage()->copies().records()) {
    for (const auto& [item, record] : doc->copies) {
      if (!sizes || (!all && item.name != name)) continue;
      if (item.kind == StorageItem::Kind::kPath) items.insert(item);
      if (record.copy.role == CopyRole::kStandby) items.insert(standby_alias(item));
    }
    for (const KeptCopy& kept : doc->kept)
      if (sizes && kept.bytes < 0 && kept.path.starts_with('/') && (all || kept.name() == name))
        items.insert(item_named(kept.path));
  }
  return {.items = {items.begin(), items.end()},
          .list = all,
          .measure = sizes,
          .users = true,
          .all = all};
}

void StorageApi::list(const ExchangePtr& exchange, const std::string& name) {
  if (!admit(exchange)) return;
  const std::string* sizes = exchange->request().query_value("sizes");
  const StorageQuestion question = question_about(name, sizes == nullptr || docker_bool(*sizes));
  survey(question, [this, exchange, name](const Survey::Outcome& outcome) {
    std::vector<VolumeCopy> copies = volume_copies(cluster_, outcome);
    if (!name.empty())
      std::erase_if(copies, [&](const VolumeCopy& copy) { return copy.item != item_named(name); });
    exchange->send_json(200, volumes_json(copies, cluster_, outcome));
  });
}

void StorageApi::remove(const ExchangePtr& exchange, const std::string& name,
                        const std::string& node, bool force) {
  if (name.empty()) return exchange->send_error(400, "name: say which volume to remove");
  if (!admit(exchange)) return;
  survey({.items = {item_named(name)}, .users = true},
         [this, exchange, item = item_named(name), node, force](const Survey::Outcome& outcome) {
           std::vector<VolumeCopy> copies = volume_copies(cluster_, outcome);
           // kith never removes a protected host's own folder, so its name means the standby's
           // copy.
           std::erase_if(copies, [](const VolumeCopy& one) {
             return one.role == "primary" && one.item.kind == StorageItem::Kind::kPath &&
                    !one.projects.empty();
           });
           const auto copy = choose_copy(copies, item, node);
           if (!copy) return refuse_with(exchange, copy.error());
           const bool only_copy = std::ranges::count(copies, item, &VolumeCopy::item) == 1;
           if (const std::string why = objection(*copy, only_copy, force); !why.empty())
             return exchange->send_error(409, why);
           remove_copy(exchange, *copy);
         });
}

void StorageApi::remove_copy(const ExchangePtr& exchange, const VolumeCopy& copy) {
  const bool deletes =
      copy.silent.empty() && (copy.item.kind == StorageItem::Kind::kVolume || copy.of_copier());
  const std::string answer =
      dump({{"name", copy.item.name}, {"node", copy.host}, {"deleted", deletes}});
  const auto reply = [exchange, answer](const auto& status) {
    if (!status) return refuse_with(exchange, status.error());
    exchange->send_json(200, answer);
  };
  if (!deletes) return cluster_.storage()->forget(copy.node, copy.item, reply);
  if (copy.of_copier() && copy.node != cluster_.self()) return forward_(exchange, copy.node);
  delete_copy(copy, reply);
}

void StorageApi::delete_copy(const VolumeCopy& copy, std::function<void(Answer<void>)> done) {
  if (copy.of_copier())
    return cluster_.storage()->copies().discard(
        copy.kept ? std::vector<StorageItem>{} : std::vector{copy.item},
        copy.kept ? copy.kept->id : "", [done = std::move(done)](const Status& status) {
          if (!status) return done(tl::unexpected(to_api_error(status.error())));
          done({});
        });
  HttpClient engine = copy.node == cluster_.self()
                          ? HttpClient(loop_, StreamAddress::local(cluster_.engine_socket()))
                          : HttpClient(loop_, "node " + copy.host,
                                       [this, node = copy.node] { return cluster_.reach(node); });
  HttpRequest request{"DELETE", "/volumes/" + percent_encode(copy.item.name), {}, {}};
  request.headers.add("Host", "docker");
  const auto at = removals_.emplace(removals_.end());
  *at = engine.request(
      std::move(request), {.timeout = kRemovalTime},
      [this, at, done = std::move(done), host = copy.host](const Result<HttpResponse>& removed) {
        const HttpCall over = std::move(*at);
        removals_.erase(at);
        if (!removed) return done(tl::unexpected(to_api_error(removed.error())));
        if (removed->status / 100 != 2)
          return done(refuse(removed->status, host + ": " + message_in(removed->body)));
        done({});
      });
}

void StorageApi::set_aside(const ExchangePtr& exchange, const std::string& name) {
  if (name.empty()) return exchange->send_error(400, "name: say which volume or folder");
  if (pass_on(exchange) || !admit(exchange)) return;
  ClusterCopies& copies = cluster_.storage()->copies();
  const StorageItem item = item_named(name);
  copies.vacate(item, [exchange, &copies, item](const Status& done) {
    if (!done) return exchange->send_error(409, done.error().message);
    const KeptCopy* newest = nullptr;
    for (const KeptCopy& kept : copies.copier().kept)
      if (kept.item == item && (newest == nullptr || kept.since.ms >= newest->since.ms))
        newest = &kept;
    exchange->send_json(200, dump({{"kept", newest == nullptr ? "" : newest->name()}}));
  });
}

struct StorageApi::Pruning {
  ExchangePtr exchange;
  std::vector<PruneVerdict> verdicts;
  size_t next = 0;
  bool failed = false;

  /// Whether the verdict still holds. If not, it says why.
  bool confirm(PruneVerdict& one, const std::set<StorageItem>& in_sets,
               const ClusterCopies& copies) const {
    if (one.stays.empty() && failed && is_definition(one.copy.origin()))
      one.stays = "it goes with data that could not be removed";
    if (one.stays.empty() && is_used_again(one.copy, in_sets, copies))
      one.stays = "it is in use again";
    return one.stays.empty();
  }
};

void StorageApi::prune(const ExchangePtr& exchange) {
  if (pass_on(exchange)) return;
  exchange->collect(kMaxBody, [this, exchange](const Bytes& body) {
    const auto posted = parse_json(as_text(body));
    if (!posted) return refuse_with(exchange, posted.error());
    if (!posted->is_object()) return exchange->send_error(400, "the body is not a JSON object");
    if (!admit(exchange)) return;
    survey(question_about({}, true), [this, exchange, request = prune_request_from(*posted)](
                                         const Survey::Outcome& outcome) {
      PruneView view{volume_copies(cluster_, outcome),
                     copy_sources(cluster_.storage()->copies().records(), outcome.answers)};
      for (const NodeEntry& node : cluster_.nodes())
        if (outcome.silent.contains(node.view.id)) view.unseen.push_back(node.view.name);
      view.named = {request.named.begin(), request.named.end()};
      if (!request.remove.empty()) {
        view.agreed.emplace(request.remove.begin(), request.remove.end());
        std::erase_if(view.copies,
                      [&](const VolumeCopy& one) { return one.node != cluster_.self(); });
      }
      const Comparisons::Wanted wanted = comparisons_for(view);
      compare_all(wanted, [this, exchange, outcome,
                           view = std::move(view)](Comparisons::Found found) mutable {
        view.compared = std::move(found);
        std::vector<PruneVerdict> verdicts = plan_prune(view);
        if (!view.agreed) return exchange->send_json(200, prune_json(verdicts, cluster_, outcome));
        std::erase_if(verdicts, [&](const PruneVerdict& one) {
          return !view.agreed->contains(one.copy.item.name);
        });
        // Kept data with an ID goes first, so that no standby copy has to leave it files.
        std::ranges::sort(verdicts, {}, [](const PruneVerdict& one) {
          return std::tuple(is_definition(one.copy.origin()), is_standby_copy(one), one.copy.item);
        });
        prune_next(std::make_shared<Pruning>(Pruning{exchange, std::move(verdicts)}));
      });
    });
  });
}

void StorageApi::prune_next(const std::shared_ptr<Pruning>& pruning) {
  const ClusterCopies& copies = cluster_.storage()->copies();
  const std::set<StorageItem> in_sets = items_in_sets(copies.plan());
  std::vector<PruneVerdict>& all = pruning->verdicts;
  while (pruning->next < all.size()) {
    PruneVerdict& one = all[pruning->next++];
    if (!pruning->confirm(one, in_sets, copies)) continue;
    if (!is_standby_copy(one))
      return delete_copy(one.copy, [this, pruning, &one](const Answer<void>& deleted) {
        if (!deleted) one.stays = deleted.error().message, pruning->failed = true;
        prune_next(pruning);
      });
    std::vector<PruneVerdict*> going = {&one};
    for (; pruning->next < all.size() && is_standby_copy(all[pruning->next]) &&
           is_definition(all[pruning->next].copy.item) == is_definition(one.copy.item);
         ++pruning->next)
      if (pruning->confirm(all[pruning->next], in_sets, copies))
        going.push_back(&all[pruning->next]);
    return prune_standbys(pruning, std::move(going));
  }
  pruning->exchange->send_json(200, prune_json(all, cluster_, {}));
}

/// In one job, since each job stores and publishes the record of all copies.
void StorageApi::prune_standbys(const std::shared_ptr<Pruning>& pruning,
                                std::vector<PruneVerdict*> going) {
  std::vector<StorageItem> items;
  for (const PruneVerdict* one : going) items.push_back(one->copy.item);
  ClusterCopies& copies = cluster_.storage()->copies();
  copies.discard(std::move(items), {},
                 [this, pruning, &copies, going = std::move(going)](const Status& deleted) {
                   const CopierFacts& left = copies.copier();
                   for (PruneVerdict* one : going)
                     if (!deleted && (!left.up || left.copies.contains(one->copy.item)))
                       one->stays = deleted.error().message, pruning->failed = true;
                   prune_next(pruning);
                 });
}

}  // namespace kith
