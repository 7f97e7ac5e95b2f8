// The answer to "are my apps up?".

import {
  isAway,
  isCutOff,
  isDrilled,
  isSilent,
  isWell,
  memberProtection,
  memberStatus,
  protectionStatus,
  type Status,
  serviceStatus,
  UNSURE,
} from "./status";
import { count } from "./text";
import type { Project, ProtectedHost, State, Writer } from "./types";

export const UNKNOWN: Status = { tone: "idle", word: "Status unknown" };

const LAPSES: Record<string, string> = {
  run_failed: "a scheduled run failed",
  run_overdue: "a scheduled run is overdue",
  snapshot_failed: "a snapshot failed",
  snapshot_overdue: "a snapshot is overdue",
  snapshot_failed_second: "a snapshot to the second repository failed",
  snapshot_overdue_second: "a snapshot to the second repository is overdue",
  restore_unfinished: "a restore is unfinished",
  alert_undelivered: "alerts are not delivered",
  host_cannot_alert: "a host cannot send alerts",
  operation_failed: "an operation failed",
  operation_stalled: "an operation is stuck",
  operation_unreadable: "an operation is stuck",
  update_skipped: "a scheduled update was not done",
  update_undone: "an update was undone",
  no_curl: "a host cannot send alerts",
};

const WORST_FIRST: Status[] = [
  { tone: "bad", word: "down" },
  { tone: "warn", word: "degraded" },
  { tone: "busy", word: "starting" },
  { tone: "busy", word: "moving" },
  { tone: "busy", word: "updating" },
];

const are = (number: number) => (number === 1 ? "is" : "are");

function subject(all: { name: string }[], noun: string): string {
  return all.length === 1 ? `${all[0]?.name} is` : `${count(all.length, noun)} are`;
}

/** The badge of each row on the first page. Every count is made from these, so it agrees with the lists. */
type Rows = { noun: string; states: string[] }[];

/** `drilled`: these have no rows. */
function rowsOf({ services, hosts }: State, guarded: ProtectedHost[], drilled: Project[] = []): Rows {
  const projects = guarded.flatMap((host) =>
    host.projects.filter((project) => project.behind || !isDrilled(host.service, drilled)),
  );
  const others = services.filter((service) => !isDrilled(service.name, drilled));
  return [
    { noun: "project", states: projects.map((project) => memberStatus(project, hosts).word) },
    { noun: "service", states: others.map((service) => serviceStatus(service, hosts).word) },
  ].filter(({ states }) => states.length > 0);
}

const number = (states: string[], word: string) => states.filter((state) => state === word).length;

/** `4 projects: 1 down, 2 up, 1 stopped`, unless they all have one state, which the headline names. */
export function tallies(state: State, guarded: ProtectedHost[]): string[] {
  const rows = rowsOf(state, guarded);
  if (new Set(rows.flatMap(({ states }) => states)).size === 1) return [];
  return rows.map(({ noun, states }) => {
    const words = new Set(
      [...WORST_FIRST.map(({ word }) => word), "up", ...states].filter((word) => states.includes(word)),
    );
    return `${count(states.length, noun)}: ${[...words].map((word) => `${number(states, word)} ${word}`).join(", ")}`;
  });
}

function runningVerdict(rows: Rows): Status {
  const having = (word: string) => rows.filter(({ states }) => states.includes(word));
  const all = rows.flatMap(({ states }) => states);
  for (const { tone, word } of WORST_FIRST) {
    const named = having(word).map(({ noun, states }) => `${number(states, word)} of ${count(states.length, noun)}`);
    if (named.length) return { tone, word: `${named.join(" and ")} ${are(number(all, word))} ${word}` };
  }
  const up = number(all, "up");
  const [first, second] = rows;
  if (!first) return { tone: "idle", word: "No services yet" };
  if (up === 0) return all.includes(UNSURE.word) ? UNKNOWN : { tone: "idle", word: `No ${first.noun} is running` };
  const named = having("up")
    .map(({ noun, states }) => count(number(states, "up"), noun))
    .join(" and ");
  const whole = [`The ${first.noun}`, `Both ${first.noun}s`][up - 1] ?? `All ${named}`;
  return { tone: "good", word: `${second || up < all.length ? named : whole} ${are(up)} up` };
}

/**
 * It is green only if everything runs, at home, on a whole cluster, as safely as asked. `guarded` is undefined while the
 * protected hosts are not known. `hosted`: the rows of those hosts and their projects, which `projects` lacks.
 */
export function verdict(
  state: State,
  guarded?: ProtectedHost[],
  projects: Project[] = [],
  writers: Writer[] = [],
  hosted: Project[] = [],
): Status {
  const { services, hosts, causes, unattended, protects } = state;
  if (writers.some((writer) => writer.fault)) return { tone: "bad", word: "A service runs twice on the same data" };
  if (protects && !guarded) return UNKNOWN;
  const members = (guarded ?? []).flatMap((host) => host.projects.map((project) => ({ ...project, of: host })));
  const running = (except: Project[]) => runningVerdict(rowsOf(state, guarded ?? [], except));
  const status = running([]);
  const rows = [...projects, ...hosted];
  // Each project of a protected host repeats the host's drill, and has no service.
  const drilled = rows.filter((project) => project.drill?.result === "running" && project.services.length > 0);
  if (drilled.length && ["good", "idle"].includes(running(drilled).tone) && !hosts.some(isSilent)) {
    const home = drilled.length === 1 && guarded?.find((host) => host.name === drilled[0]?.name)?.home;
    return { tone: "busy", word: `${home ? `The projects of ${home} are` : subject(drilled, "project")} in a drill` };
  }
  const but = (flaw: string): Status => ({ tone: "warn", word: `${status.word}, but ${flaw}` });
  const problem = unattended.problems[0];
  const vague = problem?.code.startsWith("snapshot") ? "snapshots need attention" : "something needs attention";
  const lapse = problem && but(LAPSES[problem.code] ?? vague);
  // What does not run in its sight may run on the other hosts.
  if (status.tone !== "good" && causes.some(({ symptoms }) => symptoms.some(isCutOff)))
    return { tone: "bad", word: `Most hosts are down, or ${state.self} is cut off from them` };
  if (status.tone !== "good" && status !== UNKNOWN) return (status.tone === "idle" && lapse) || status;
  const suspect = hosts.filter((host) => host.state === "suspect");
  if (suspect.length) return { tone: "warn", word: `${subject(suspect, "host")} not answering` };
  // The hosts can be newer than the rows, which have yet to hear of the loss.
  const lost = [
    ...members.filter((one) => memberStatus(one, hosts) === UNSURE).map((one) => one.host),
    ...services.filter((one) => serviceStatus(one, hosts) === UNSURE).flatMap((one) => one.hosts),
  ].find((name) => !isWell(name, hosts));
  if (lost) return { tone: "bad", word: `${lost} is down` };
  if (status === UNKNOWN) return status;
  const away = guarded?.find(isAway);
  if (away && services.length === 0 && members.every((one) => one.host === away.runs_on))
    status.word += ` on ${away.runs_on}`;
  const failed = hosts.filter((host) => causes.some((cause) => cause.host === host.id));
  if (failed.length) return but(`${subject(failed, "host")} down`);
  const unlisted = members.filter((one) => memberStatus(one, hosts) === UNSURE);
  if (unlisted.length) return but(`${subject(unlisted, "project")} in an unknown state`);
  const exposed = [
    ...projects.filter((project) => protectionStatus(project, hosts).tone === "warn"),
    ...members.filter((one) => memberProtection(one, one.of, hosts).tone === "warn"),
  ];
  if (exposed.length) return but(`${subject(exposed, "project")} at risk`);
  if (rows.some((project) => project.drill?.result === "failed")) return but("the last drill failed");
  return lapse ?? (away ? { tone: "busy", word: `${status.word}, away from ${away.home}` } : status);
}
