#include "cli/projects/project_files.h"

#include <algorithm>
#include <map>
#include <set>
#include <thread>

#include "base/json.h"
#include "base/listed.h"
#include "base/shell_word.h"
#include "cli/projects/file_difference.h"
#include "cli/projects/project_mounts.h"
#include "cli/terminal.h"
#include "copier/tree/files.h"
#include "copier/trusted_path.h"
#include "io/http.h"

namespace kith {
namespace {

constexpr Duration kFilesPatience = std::chrono::seconds(45);
constexpr Duration kFilesPollPause = std::chrono::milliseconds(100);
/// A copier sees within this that deleted files are back.
constexpr Duration kFilesNoticed = std::chrono::seconds(6);
constexpr int kPublishTries = 3;

struct ClusterFiles {
  FileBundle bundle;
  Json hosts;
};

Result<ClusterFiles> cluster_files(const AgentClient& agent, const std::string& name) {
  const auto answer = ask_json(agent, "/kith/v1/projects/files?name=" + percent_encode(name));
  auto bundle = answer ? bundle_from_json(dump(field(*answer, {"bundle"}))) : fail(answer.error());
  if (!bundle) return fail(bundle.error());
  return ClusterFiles{std::move(*bundle), field(*answer, {"hosts"})};
}

/// `host` empty: this one.
Result<FileCheck> compare_on(const AgentClient& agent, const std::string& host,
                             const FileBundle& bundle) {
  const auto body = agent.ask(
      "POST",
      "/kith/v1/projects/files/check" + (host.empty() ? "" : "?node=" + percent_encode(host)),
      to_json(bundle));
  return body ? file_check_from_json(*body) : fail(body.error());
}

/// The paths that a deploy from this host would change in the cluster.
std::set<std::string> changed_paths(const ProjectFiles& files) {
  const std::vector<std::string> roots = files.bundle.roots();
  std::set<std::string> out;
  for (const FileBundle* bundle : {&files.bundle, &files.published})
    for (const auto& [path, file] : bundle->files)
      if (root_above(roots, path) != nullptr && file_at(files.bundle.files, path).digest() !=
                                                    file_at(files.published.files, path).digest())
        out.insert(path);
  return out;
}

std::vector<std::string> outdated_files(const AgentClient& agent, const ProjectFiles& files) {
  const std::set<std::string> changed = changed_paths(files);
  std::vector<std::string> out;
  if (files.published.version == 0 || changed.empty()) return out;
  const auto check = compare_on(agent, {}, files.published);
  if (!check)
    return {"cannot tell whether the project files on this host are current: " +
            check.error().message + ". To deploy them as they are, add --force"};
  // An edit that the primary has published since this command began no longer counts as one.
  const FileTree latest =
      cluster_files(agent, files.published.project).value_or(ClusterFiles{}).bundle.files;
  for (const std::string& path : changed) {
    const ProjectFile& theirs = file_at(files.published.files, path);
    const ProjectFile& own = file_at(files.bundle.files, path);
    // The copier may have updated it since this command read it.
    if (std::ranges::count(check->edited, path) != 0 || own.same_content(theirs) ||
        own.same_content(file_at(latest, path)) ||
        root_above(files.published.roots(), path) == nullptr)
      continue;
    const bool edited = std::ranges::count(check->foreign, path) != 0;
    out.push_back(path + " is outdated on this host. " +
                  (edited
                       ? "Merge the cluster's lines (-) into it and deploy with --force, or "
                         "delete it to get the cluster's version:"
                       : "Try again, deploy on the host that runs the project, or add --force to "
                         "replace the cluster's version (-):") +
                  file_difference(theirs, own));
  }
  return out;
}

/// This host's changes on top of `latest`, which the primary may have published meanwhile.
Result<FileBundle> rebased(const ProjectFiles& files, const FileBundle& latest, bool force) {
  FileBundle next = files.bundle;
  const std::vector<std::string> roots = next.roots();
  const std::set<std::string> changed = changed_paths(files);
  for (const auto& [path, file] : latest.files) {
    if (root_above(roots, path) == nullptr) continue;
    if (!changed.contains(path))
      next.files[path] = file;
    else if (!force && file.digest() != file_at(files.published.files, path).digest() &&
             file.digest() != file_at(next.files, path).digest())
      return fail(ErrorCode::kConflict, path + " was changed during this command. Run it again");
  }
  for (auto& [path, folder] : next.parents)
    if (latest.parents.contains(path)) folder = latest.parents.at(path);
  return revise(latest, std::move(next), {});
}

/// The hosts once `done` holds for them, or when patience ends.
Result<Json> hosts_when(const AgentClient& agent, const std::string& name,
                        const std::function<bool(const Json& hosts)>& done) {
  for (const Instant until = read_now().mono + kFilesPatience;;
       std::this_thread::sleep_for(kFilesPollPause)) {
    auto files = cluster_files(agent, name);
    if (!files) return fail(files.error());
    if (done(files->hosts) || read_now().mono >= until) return std::move(files->hosts);
  }
}

bool has_answered(const Json& host) {
  return field(host, {"answered"}) == true;
}

/// Empty if it has them.
std::string files_lacking(const Json& host) {
  const std::string why =
      has_answered(host) ? text_at(host, "trouble") : "its copier does not answer";
  return why.empty() ? why
                     : "the project files are not current on " + text_at(host, "node") + ": " + why;
}

/// A standby's fault is no reason to keep a fix from the primary. The forecast reports it.
Status await_data_hosts(const AgentClient& agent, const std::string& name) {
  const auto settled = [until = read_now().mono + kFilesNoticed](const Json& host) {
    return has_answered(host) && (field(host, {"runs"}) != true || field(host, {"ready"}) == true ||
                                  read_now().mono >= until);
  };
  const auto hosts =
      hosts_when(agent, name, [&](const Json& all) { return std::ranges::all_of(all, settled); });
  if (!hosts) return fail(hosts.error());
  for (const Json& host : *hosts) {
    const std::string why = files_lacking(host);
    if (why.empty()) continue;
    if (field(host, {"runs"}) == true && (!has_answered(host) || field(host, {"ready"}) != true))
      return fail(why + ". No service was changed");
    print_err("warning: %s\n", why.c_str());
  }
  return {};
}

void judge_exposure(const std::string& host, const FileCheck& check,
                    std::vector<std::string>& refusals) {
  std::map<std::string, std::vector<std::string>> by_folder;
  for (const std::string& path : check.exposed) by_folder[copier::parent_of(path)].push_back(path);
  for (const auto& [folder, paths] : by_folder)
    refusals.push_back("other users of " + host + " could reach " + listed(paths) +
                       ", unlike here. To keep them out of that whole folder, run `chmod o-rwx " +
                       shell_word(folder) + "` there, or accept that with --force");
}

}  // namespace

Result<ProjectFiles> collect_project_files(const AgentClient& agent, const compose::Stack& stack,
                                           const Protection& setting) {
  auto before = cluster_files(agent, stack.name);
  const auto services = before ? ask_list(agent, "/services") : fail(before.error());
  auto bundle =
      services ? gather_files(stack, setting, before->bundle, *services) : fail(services.error());
  if (!bundle) return fail(bundle.error());
  const auto count = std::ranges::count_if(
      bundle->files, [](const auto& one) { return one.second.kind != ProjectFile::Kind::kFolder; });
  return ProjectFiles{bundle->mounted, static_cast<size_t>(count), content_bytes(bundle->files),
                      *bundle, std::move(before->bundle)};
}

std::vector<std::string> check_project_files(const AgentClient& agent, const ProjectFiles& files,
                                             const std::vector<std::string>& hosts, bool force) {
  std::vector<std::string> out;
  if (!force) out = outdated_files(agent, files);
  for (const std::string& path : files.bundle.data)
    if (const auto real = copier::trusted_path(path);
        !real && real.error().code == ErrorCode::kInvalid &&
        std::ranges::count(files.published.data, path) == 0)
      out.push_back(real.error().message);
  for (const std::string& host : hosts) {
    const auto check = compare_on(agent, host, files.bundle);
    if (!check) {
      out.push_back("cannot check the project's folder on " + host + ": " + check.error().message);
      continue;
    }
    for (const std::string& fault : check->faults) out.push_back(host + ": " + fault);
    if (!force) judge_exposure(host, *check, out);
    if (!force && !check->foreign.empty())
      out.push_back(host + " has other content in " + listed(check->foreign) +
                    ". Move that away, or add --force, which keeps it as NAME.kith-kept-ID");
  }
  return out;
}

Status publish_project_files(const AgentClient& agent, const ProjectFiles& files, bool force) {
  const std::string& name = files.bundle.project;
  for (int tries = 1;; ++tries) {
    const auto latest = cluster_files(agent, name);
    const auto next = latest ? rebased(files, latest->bundle, force) : fail(latest.error());
    if (!next) return fail(next.error());
    if (!force && next->version != 0 && *next == latest->bundle) break;
    const auto written = agent.ask(
        "POST", std::string("/kith/v1/projects/files") + (force ? "?force=1" : ""), to_json(*next));
    if (written) break;
    if (tries == kPublishTries) return fail(written.error());
  }
  return await_data_hosts(agent, name);
}

Status await_project_files(const AgentClient& agent, const std::string& name) {
  const auto files = cluster_files(agent, name);
  if (!files) return fail(files.error());
  if (files->bundle.files.empty()) return {};
  const auto own = [](const Json& host) {
    return field(host, {"self"}) == true && has_answered(host);
  };
  if (const auto hosts = hosts_when(agent, name,
                                    [&](const Json& all) {
                                      return std::ranges::any_of(all, own) &&
                                             std::ranges::all_of(all, has_answered);
                                    });
      !hosts)
    return fail(hosts.error());
  const auto latest = cluster_files(agent, name);
  const auto check = latest ? compare_on(agent, {}, latest->bundle) : fail(latest.error());
  if (!check) return fail(check.error());
  if (check->behind.empty()) return {};
  return fail("this host lacks the current version of " + listed(check->behind) +
              ". `kith deploy --dry-run` shows the difference, and `kith deploy --force` on a host "
              "that has the files brings them here");
}

Status remove_project_files(const AgentClient& agent, const std::string& name) {
  const Json filters = {{"label", {std::string(kBundleLabel) + "=" + name}}};
  const auto secrets = ask_list(agent, "/secrets?filters=" + percent_encode(dump(filters)));
  if (!secrets) return fail(secrets.error());
  for (const Json& secret : *secrets)
    if (const auto removed = agent.ask("DELETE", "/secrets/" + text_at(secret, "ID")); !removed)
      return fail(removed.error());
  return {};
}

}  // namespace kith
