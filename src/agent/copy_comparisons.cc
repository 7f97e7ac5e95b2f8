#include "agent/copy_comparisons.h"

#include <mutex>
#include <thread>

#include "cluster/host_calls.h"
#include "copier/places.h"
#include "copier/tree/file_list.h"
#include "copier/trusted_path.h"
#include "io/http.h"
#include "state/copies_json.h"
#include "state/parent_rest.h"

namespace kith {
namespace copier {

KITH_JSON(UnmatchedFiles::Some, count, example)
KITH_JSON(UnmatchedFiles, missing, changed)

}  // namespace copier

namespace {

/// For a disk that has to spin up, and then to seek for each file of a piece.
constexpr Duration kToMatchPiece = std::chrono::minutes(2);

Result<copier::Root> open_unused_copy(const StorageItem& item, const Copy& copy,
                                      const std::string& docker_root) {
  const std::string path =
      copy.role == CopyRole::kStandby
          ? copier::standby_path(copier::copies_folder(docker_root), item, copy.path)
          : copy.path;
  if (copy.role == CopyRole::kPrimary || copier::identity_of(path) != copy.root)
    return copier::gone(item);
  return copier::open_copy(path, copy);
}

std::string unmatched_text(const copier::UnmatchedFiles& found, const std::string& host) {
  const auto files = [](const copier::UnmatchedFiles::Some& some) {
    return some.count == 1 ? "its file " + some.example
                           : std::to_string(some.count) + " of its files, such as " + some.example;
  };
  if (found.missing.count != 0) return host + " lacks " + files(found.missing);
  return found.changed.count == 0 ? "" : host + " has another version of " + files(found.changed);
}

}  // namespace

struct CopyComparisons::Shared {
  std::mutex mutex;
  Loop* loop = nullptr;  ///< null once the owner is destroyed
};

struct CopyComparisons::Run {
  std::vector<CopyComparison> wanted;
  Copies own;
  std::string docker_root;
  std::function<void(Differences)> done;
  Differences found = {};
  // Of the last of `wanted`:
  std::shared_ptr<std::optional<copier::FileList>> files = {};
  copier::UnmatchedFiles unmatched = {};
  HttpCall call = {};
};

CopyComparisons::CopyComparisons(Loop& loop, Cluster& cluster)
    : loop_(loop), cluster_(cluster), shared_(std::make_shared<Shared>()) {
  shared_->loop = &loop;
}

CopyComparisons::~CopyComparisons() {
  const std::lock_guard lock(shared_->mutex);
  shared_->loop = nullptr;
}

template <class T>
void CopyComparisons::on_thread(std::function<Result<T>()> work,
                                std::function<void(Result<T>)> done) {
  auto deliver = [this, shared = shared_, done = std::move(done)](Result<T> result) mutable {
    const std::lock_guard lock(shared->mutex);
    if (shared->loop == nullptr) return;
    shared->loop->post([this, shared, done = std::move(done), result = std::move(result)] {
      if (shared->loop != nullptr) --threads_, done(result);
    });
  };
  if (++threads_ > kMaxThreads) return deliver(fail("too many of its disks do not answer"));
  std::thread([work = std::move(work), deliver = std::move(deliver)]() mutable {
    deliver(work());
  }).detach();
}

void CopyComparisons::compare(std::vector<CopyComparison> wanted, Copies own,
                              const std::string& docker_root,
                              std::function<void(Differences)> done) {
  const auto run = runs_.insert(
      runs_.end(), Run{std::move(wanted), std::move(own), docker_root, std::move(done)});
  loop_.post([this, shared = shared_, run] {
    if (shared->loop != nullptr) next_copy(run);
  });
}

void CopyComparisons::next_copy(RunAt run) {
  if (run->wanted.empty()) {
    Run over = std::move(*run);
    runs_.erase(run);
    return over.done(std::move(over.found));
  }
  run->files = std::make_shared<std::optional<copier::FileList>>();
  run->unmatched = {};
  next_piece(run);
}

void CopyComparisons::next_piece(RunAt run) {
  const StorageItem& wanted = run->wanted.back().item;
  const auto known = run->own.find(wanted);
  on_thread<Bytes>(
      [files = run->files, item = wanted, docker_root = run->docker_root,
       copy =
           known == run->own.end() ? Copy{CopyRole::kPrimary} : known->second]() -> Result<Bytes> {
        if (!*files) {
          auto root = open_unused_copy(item, copy, docker_root);
          if (!root) return fail(root.error());
          files->emplace(std::move(*root));
        }
        return (*files)->next();
      },
      [this, run](const Result<Bytes>& piece) {
        if (!piece) return end_copy(run, "its files cannot be listed: " + piece.error().message);
        if (!piece->empty()) return send_piece(run, *piece);
        end_copy(run, unmatched_text(run->unmatched, run->wanted.back().source_name));
      });
}

void CopyComparisons::send_piece(RunAt run, const Bytes& piece) {
  const CopyComparison& wanted = run->wanted.back();
  HttpRequest request{"POST",
                      "/kith/v1/storage/match?name=" + percent_encode(wanted.item.name),
                      {},
                      std::string(as_text(piece))};
  request.headers.add("Host", "kith");
  const auto answered = [this, run](const Result<HttpResponse>& answer) {
    const HttpCall over = std::move(run->call);
    const auto body = body_or_error(answer);
    const auto found =
        body ? from_json_text<copier::UnmatchedFiles>(*body, "its answer") : fail(body.error());
    if (!found) return end_copy(run, not_compared(run->wanted.back().source_name, found.error()));
    run->unmatched += *found;
    next_piece(run);
  };
  run->call = client_of_host(loop_, cluster_, wanted.source)
                  .request(std::move(request), {.timeout = kToMatchPiece}, answered);
}

void CopyComparisons::end_copy(RunAt run, std::string difference) {
  run->found[run->wanted.back().item] = std::move(difference);
  run->wanted.pop_back();
  next_copy(run);
}

void CopyComparisons::match(const StorageItem& item, Bytes piece, const std::string& docker_root,
                            std::function<void(Result<std::string>)> done) {
  const std::string path = copier::is_volume(item)
                               ? docker_root + "/volumes/" + item.name + "/_data"
                               : on_disk(item.name);
  on_thread<std::string>(
      [path, piece = std::move(piece)]() -> Result<std::string> {
        const auto root = copier::open_tree(copier::resolved(path).value_or(path));
        if (!root && root.error().code == ErrorCode::kNotFound)
          return fail(ErrorCode::kConflict, "it no longer has this data");
        const auto found = root ? copier::match_files(*root, piece) : fail(root.error());
        if (!found) return fail(found.error());
        return json_text(*found);
      },
      std::move(done));
}

}  // namespace kith
