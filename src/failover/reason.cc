#include "failover/reason.h"

#include <array>
#include <optional>

#include "base/shell_word.h"

namespace kith {
namespace {

/// `{host}` and `{item}` stand for a Reason's fields, `{name}` for the item's bare name, and `{0}`
/// to `{2}` for its details. `{slot}`, `{move}` and `{project}` name its Subject in a command; the
/// project is the first detail. `{waits}` is that verb, in the mood that the caller needs.
struct Wording {
  ReasonCode code;
  std::string_view name;
  std::string_view sentence;
};

#define KITH_UNRESTORED                                                                            \
  "{waits} for {item}: it is not part of the restored backup. Bring its data to {0}, for example " \
  "with `kith volume import {name}`"

using Code = ReasonCode;
constexpr std::array kWordings = {
    Wording{Code::kNone, "", ""},
    Wording{Code::kStartLacks, "start_lacks", "waiting for a secret, config or network: {0}"},
    Wording{Code::kRecordingHome, "recording_home", "recording its host"},
    Wording{Code::kStackArriving, "stack_arriving", "waiting for the rest of its stack"},
    Wording{Code::kAnnouncingStart, "announcing_start",
            "announcing its first start to the other hosts"},
    Wording{Code::kStartingElsewhere, "starting_elsewhere",
            "waiting for {host}, which is starting it too"},
    Wording{Code::kCopierSilent, "copier_silent", "waiting for the copier on {host}"},
    Wording{Code::kCheckingCopy, "checking_copy", "checking the copy on {host}"},
    Wording{Code::kAwaitingFiles, "awaiting_files", "waiting for its project files on {host}"},
    Wording{Code::kAwaitingLease, "awaiting_lease", "waiting for its lease"},
    Wording{Code::kAwaitingHosts, "awaiting_hosts", "waiting to hear from the other hosts"},
    Wording{Code::kAwaitingPrimary, "awaiting_primary", "giving {host} time to return"},
    Wording{Code::kCopyTooOld, "copy_too_old",
            "the copy on {host} is too old for an automatic failover"},
    Wording{Code::kRecentlyFenced, "recently_fenced",
            "waiting in case a standby has taken over from {host}"},
    Wording{Code::kComparingWrites, "comparing_writes",
            "comparing its writes with those on {host}"},
    Wording{Code::kAwaitingRoom, "awaiting_room", "waiting for the room of {0} on {host}"},
    Wording{Code::kChecking, "checking", "checking storage on {host}"},
    Wording{Code::kChoosingHost, "choosing_host", "choosing another host than {host}"},
    Wording{Code::kGroupChoosingHost, "group_choosing_host", "{waits} for {0} to get a host"},
    Wording{Code::kHandingOver, "handing_over", "sending the last changes from {host}"},
    Wording{Code::kFencing, "fencing", "stopping on {host}, which cannot run it: {0}"},
    Wording{Code::kSwitching, "switching", "switching to the copy on {host}"},
    Wording{Code::kFileSystemHangs, "file_system_hangs",
            "{waits} for {item}: its file system on {host} does not answer"},
    Wording{
        Code::kOtherVolumeOptions, "other_volume_options",
        "{waits} for {item}: on {host} it was created with another driver or other driver_opts, "
        "which Docker cannot change. Give it a new name, which starts without the old data. Or "
        "remove the service and run `kith volume rm {name}`, which deletes that data and its "
        "anonymous volumes"},
    Wording{Code::kDiskNotMounted, "disk_not_mounted",
            "{waits} for {item}: its disk is not mounted on {host}. Mount it, or {instead}"},
    Wording{Code::kSourceMissing, "source_missing",
            "{waits} for {item}: it does not exist on {host}"},
    Wording{Code::kSourceElsewhere, "source_elsewhere",
            "{waits} for {item}: it is on {0}, but {1} on {host}{2}"},
    Wording{Code::kOtherShare, "other_share",
            "{waits} for {item}: {host} does not have the share with the service's data. Mount it "
            "there, or {instead}"},
    Wording{
        Code::kDataGone, "data_gone",
        "{waits} for {item}: it was on {host} and is gone. Restore it, or start on empty storage "
        "with `kith move --no-copy {slot} {host}`"},
    Wording{Code::kOnlyStandbyLeft, "only_standby_left",
            "{waits} for {item}: only a standby copy is left, on {0}. Restore it there with `kith "
            "volume export {name} | kith volume import {name}`, or delete it and start empty with "
            "`kith volume rm --force --node {host} {name}`"},
    Wording{
        Code::kDataElsewhere, "data_elsewhere",
        "{waits} for {item}: it is on {0}, and the service must run on {host}. Copy it there, or "
        "start on empty storage with `kith move --no-copy {slot} {host}`"},
    Wording{Code::kDataMayBeElsewhere, "data_may_be_elsewhere",
            "{waits} for {item}: it may be on {0}, whose file system does not answer"},
    Wording{Code::kDataRuledOut, "data_ruled_out",
            "{waits} for {item}: it is on {0}, which the constraints rule out. Change the "
            "constraints or copy the data to a host that they allow{1}"},
    Wording{Code::kDataHostUnable, "data_host_unable", "{waits} for {item}: it is on {0}, and {1}"},
    Wording{Code::kDataHostUnusable, "data_host_unusable", "{waits} for its data, which is on {0}"},
    Wording{Code::kDataHostDown, "data_host_down",
            "{waits} for {0}. If that data is gone for good, run `kith volume rm --force --node "
            "{host} {name}`, and the service starts without it"},
    Wording{
        Code::kDataScattered, "data_scattered",
        "{waits} for its data to be on one host: {0}. Copy it to one host, and only then delete "
        "the other copies, or constrain the service to a host that has all of it"},
    Wording{Code::kLatestDataScattered, "latest_data_scattered",
            "{waits} for the latest copies of its data to be on one host; see `kith volume ls`"},
    Wording{Code::kSeveralCopies, "several_copies",
            "{waits} for {0}: there are copies on {1}, and kith does not know which was used last. "
            "{2}"},
    Wording{Code::kHomeDown, "home_down",
            "{waits} for its home{0}; `kith move {move} {1}` starts it elsewhere, without what it "
            "may have written there"},
    Wording{Code::kHomeRemoved, "home_removed",
            "{waits} for its home {0}. Bring its data to a host and run {1}; what that host lacks "
            "starts empty"},
    Wording{
        Code::kHomeReinstalled, "home_reinstalled",
        "{waits} for its data: {host} was reinstalled and does not have it. Restore it there, or "
        "start without that data with `kith move --no-copy {slot} {host}`"},
    Wording{Code::kWriterUnreachable, "writer_unreachable",
            "{waits} for {host}, which may still write to its shared storage. If that host is off, "
            "run {0}. An automatic failover needs {1}"},
    Wording{Code::kRestoredMissing, "restored_missing",
            KITH_UNRESTORED ", or start with it empty: `kith move --no-copy {slot} {host}`"},
    Wording{Code::kRestoredEmpty, "restored_empty",
            KITH_UNRESTORED ". It is empty on {host}; if it always was, start with it empty: `kith "
                            "move --no-copy {slot} {host}`"},
    Wording{
        Code::kRestoredOutdated, "restored_outdated",
        KITH_UNRESTORED
        ". The copy on {host} may be outdated; `kith move --no-copy {slot} {host}` starts on it"},
    Wording{Code::kRestoredUnmovable, "restored_unmovable",
            KITH_UNRESTORED ", or put any file into it to start without that data"},
    Wording{Code::kRestoredReplica, "restored_replica",
            "{waits} for {item}: it is not part of the restored backup. Bring the data of {0} to a "
            "host that no other replica uses, for example with `kith volume import {name}`. {1} "
            "starts it on what that host has, or empty"},
    Wording{Code::kGroupContradicts, "group_contradicts",
            "{waits} for its group: {0} share storage or a namespace and must run on one host, but "
            "constraints allow {1}. Change the constraints{2}"},
    Wording{
        Code::kGroupRuledOut, "group_ruled_out",
        "{waits} for its group: it shares storage or a namespace with services on {host}, which "
        "its constraints rule out. Change the constraints{0}"},
    Wording{Code::kGroupWithoutHost, "group_without_host", "{waits} for {0} to get a host"},
    Wording{Code::kGroupFitsNowhere, "group_fits_nowhere",
            "{waits} for a host that can run its whole group"},
    Wording{Code::kGroupHostUnable, "group_host_unable", "{waits} for its group's host: {0}"},
    Wording{Code::kGroupHostUnusable, "group_host_unusable", "{waits} for {0}: {1}"},
    Wording{Code::kGroupHostGone, "group_host_gone", "{waits} for its group, whose host is gone"},
    Wording{
        Code::kPrimaryDown, "primary_down",
        "{waits} for {0}, which has its data. `kith move {move} {1}` starts it on the copy that "
        "{1} has, without the writes since that was made{2}"},
    Wording{Code::kPrimaryDownPartlyCopied, "primary_down_partly_copied",
            "{waits} for {0}, which has its data. `kith move --no-copy {slot} {1}` starts it {2}. "
            "To keep all of its data, bring {host} back instead"},
    Wording{Code::kPrimaryDownStandbyUnfit, "primary_down_standby_unfit",
            "{waits} for {0}, which has its data. Its standby {1} cannot take over: {2}"},
    Wording{Code::kPrimaryDownUncopied, "primary_down_uncopied",
            "{waits} for {0}, which has its data. No host that is up has a whole copy"},
    Wording{Code::kSuccessorDown, "successor_down",
            "{waits} for {0}, which has its data. `kith move {move} {1}` starts it where it ran "
            "before, without any writes on {host}. To keep those, bring {host} back instead"},
    Wording{Code::kFailoverDelayed, "failover_delayed",
            "fails over to {host} once its host has been down for {0}, if half of the hosts are "
            "up. `kith move {move} {host}` does that now, without the writes that were not copied"},
    Wording{Code::kStandbyUnheard, "standby_unheard",
            "{waits} to hear from {0}, whose copy may have been promoted while {host} was down. If "
            "it was not, run `kith move {move} {host}`"},
    Wording{Code::kNoMajority, "no_majority",
            "{waits} for a majority of the hosts. If the unreachable ones are off, run `kith start "
            "--alone -p {project}` on {host}"},
    Wording{Code::kNothingToCopy, "nothing_to_copy",
            "it has nothing to copy: it has no local volume, or each replica has its own under the "
            "same name. Anonymous volumes count once a task runs. Mount "
            "a volume, put {{.Task.Slot}} into its name, or remove the label"},
    Wording{Code::kMixedPolicy, "mixed_policy",
            "it does not fail over automatically, because not every service that writes to its "
            "data has io.kith.failover=majority"},
    Wording{Code::kPolicyChanging, "policy_changing",
            "it does not fail over until it has restarted under its new failover policy, and every "
            "host has confirmed that"},
    Wording{Code::kPrimariesSplit, "primaries_split",
            "its volumes have their primary copies on different hosts. Bring them together, and "
            "run {0}; what that host lacks starts empty"},
    Wording{Code::kRunsAlone, "runs_alone",
            "it was started alone on {host}. Protection resumes when the other hosts are back"},
    Wording{Code::kVotersUninformed, "voters_uninformed",
            "it may not run, because {0} cannot store which copy is the newest, and the other "
            "hosts that are up are no majority. Repair that disk, or start another host{1}"},
    Wording{Code::kCannotStore, "cannot_store",
            "{host} cannot write to its data_dir, so it does not count in a failover: {0}"},
    Wording{Code::kCopierTrouble, "copier_trouble", "{host} reports: {0}"},
    Wording{Code::kPrimaryUnfit, "primary_unfit", "{host} cannot run it: {0}. {1}"},
    Wording{Code::kNoStandby, "no_standby", "it has no standby copy yet"},
    Wording{Code::kTooFewCopies, "too_few_copies", "it has {0} of {1} copies. {2}"},
    Wording{Code::kStandbyDown, "standby_down", "its standby {host} is down"},
    Wording{Code::kStandbyIncomplete, "standby_incomplete",
            "its copy on {host} is not complete yet{0}"},
    Wording{Code::kStandbyLags, "standby_lags", "its copy on {host} lags{0}. See `kith volume ls`"},
    Wording{Code::kStandbyStale, "standby_stale",
            "its copy on {host} lags{0}, and is too old for an automatic failover. See `kith "
            "volume ls`"},
    Wording{Code::kStandbyUnfit, "standby_unfit", "its standby {host} cannot take over: {0}"},
    Wording{Code::kStarts, "starts", "starts on {host}{0}"},
    Wording{Code::kStartsOnStandby, "starts_on_standby", "starts on the standby copy on {host}{0}"},
    Wording{Code::kAlreadyRuns, "already_runs", "already runs on {host}"},
    Wording{Code::kNotReplaced, "not_replaced", "is not replaced"},
    Wording{Code::kStartsWithoutData, "starts_without_data", "starts on {host} without its {0}"},
    Wording{Code::kStandbyLacksData, "standby_lacks_data",
            "starts on the standby copy on {host}, but without its {0}, which kith does not copy. "
            "Keep data in named volumes or in the folders of io.kith.volume-binds, and mount "
            "configuration files read-only"},
    Wording{Code::kStandbyBehind, "standby_behind",
            "starts on the standby copy on {host}, which lags. See `kith volume ls`"},
    Wording{Code::kCopyInDoubt, "copy_in_doubt",
            "may lack data on {host}, because its primary reports: {0}"},
    Wording{Code::kStandbyInDoubt, "standby_in_doubt", "may not work on {host}: {0}"},
    Wording{Code::kFilesNotCurrent, "files_not_current",
            "may not get its current project files, because {host} reports: {0}"},
    Wording{Code::kStorageUnchecked, "storage_unchecked",
            "may not start on {host}, which has not reported on its storage yet"},
    Wording{Code::kImageUnconfirmed, "image_unconfirmed",
            "may not start on {host}, which has not confirmed that it has the image. `kith doctor` "
            "there says if it cannot fetch it"},
    Wording{Code::kDependencyInDoubt, "dependency_in_doubt", "may lose {0}, on which it depends"},
    Wording{Code::kDependencyLost, "dependency_lost", "loses {0}, on which it depends"},
    Wording{Code::kOnlyHost, "only_host", "waits, because there is no other host"},
    Wording{Code::kPinned, "pinned", "waits for {host}, to which it is pinned"},
    Wording{Code::kDataOnlyThere, "data_only_there", "waits for {host}, which has its {0}"},
    Wording{Code::kManualFailover, "manual_failover",
            "waits for `kith move {move} {host}`, because its failover is manual. That starts it "
            "without the data that is only on {0}"},
    Wording{Code::kNoQuorum, "no_quorum",
            "waits for `kith move {move} {host}`, because more than half of the hosts would be "
            "down. That starts it without the writes that were not copied"},
    Wording{Code::kVotersDown, "voters_down",
            "stops, because too few hosts would be left for a majority{0}"},
    Wording{Code::kVoterRestarted, "voter_restarted",
            "stops, because {host} has just started, and counts for a majority only after 20 s"},
    Wording{Code::kUnplaceable, "unplaceable", "cannot start: {0}"},
    Wording{Code::kDisplaced, "displaced",
            "stops on {host} for {0}, which is more important, and waits for room"},
    Wording{Code::kNamedObjectGone, "named_object_gone",
            "cannot start a new task, because {0}. Deploy its stack again, or replace that with "
            "`docker service update`"},
    Wording{Code::kCpusetTooWide, "cpuset_too_wide",
            "cannot start on {host}, which lacks the CPUs {0} of its cpuset"},
    Wording{Code::kFloatingAddressLost, "floating_address_lost",
            "loses its floating address {0}, because no other host in that subnet is up"},
    Wording{Code::kPortInUse, "port_in_use",
            "loses its port {0}, which a program uses on every other host"},
    Wording{Code::kOutsideWriter, "outside_writer",
            "container {0} on {host} writes to {item} too, which holds data of {1}. It stays on "
            "{host} if {1} moves or fails over"},
    Wording{Code::kSecondInstance, "second_instance",
            "container {0} on {host} runs {1} a second time, under Docker Compose and on other "
            "data. Stop it there with `docker stop {0}`"},
    Wording{Code::kSecondWriter, "second_writer",
            "container {0} on {host} is a second instance of {1} outside kith, and writes to its "
            "{item}. {2}"},
};
#undef KITH_UNRESTORED

constexpr bool wordings_follow_codes() {
  for (size_t i = 0; i < kWordings.size(); ++i)
    if (kWordings[i].code != static_cast<ReasonCode>(i)) return false;
  return kWordings.size() == static_cast<size_t>(ReasonCode::kCount);
}
static_assert(wordings_follow_codes());

std::optional<std::string> placeholder(const Reason& reason, std::string_view key,
                                       std::string_view waits) {
  if (key == "waits") return std::string(waits);
  if (key == "slot") return reason.subject().name;
  if (key == "move") return reason.subject().move_arguments();
  if (key == "project") return reason.subject().whole(reason.details.at(0)).name;
  if (key == "host") return reason.host;
  if (key == "item") return reason.item.text();
  if (key == "name") return shell_word(reason.item.name);
  // Only the reason for a global service has a detail: its name. No move applies to it.
  if (key == "instead")
    return reason.details.empty() ? "start without its data with `kith move --no-copy " +
                                        reason.subject().name + " " + reason.host + "`"
                                  : "keep the service off that host with `docker service update "
                                    "-d --constraint-add node.hostname!=" +
                                        reason.host + " " + reason.details[0] + "`";
  if (key.size() == 1) return reason.details.at(static_cast<size_t>(key[0] - '0'));
  return std::nullopt;
}

std::string worded(const Reason& reason, std::string_view waits) {
  std::string out;
  for (auto rest = kWordings.at(static_cast<size_t>(reason.code)).sentence; !rest.empty();) {
    const size_t end = rest[0] == '{' ? rest.find('}') : 0;
    const auto value =
        end == 0 ? std::nullopt : placeholder(reason, rest.substr(1, end - 1), waits);
    out += value.value_or(std::string(1, rest[0]));
    rest.remove_prefix(value ? end + 1 : 1);
  }
  return out;
}

}  // namespace

std::string_view Reason::name() const {
  return kWordings.at(static_cast<size_t>(code)).name;
}

std::string Reason::text() const {
  return worded(*this, "waits");
}

std::string Reason::draft_text() const {
  return worded(*this, "would wait");
}

}  // namespace kith
