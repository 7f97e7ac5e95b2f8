// The answer to "are my apps up?".

import { isAway, isDrilled, isSilent, memberProtection, memberStatus, protectionStatus, type Status } from "./status";
import { count } from "./text";
import type { Project, ProtectedHost, State, Writer } from "./types";

export const UNKNOWN: Status = { tone: "idle", word: "Status unknown" };

const LAPSES: Record<string, string> = {
  run_failed: "a scheduled run failed",
  run_overdue: "a scheduled run is overdue",
  snapshot_failed: "a snapshot failed",
  snapshot_overdue: "a snapshot is overdue",
  restore_unfinished: "a restore is unfinished",
  alert_undelivered: "alerts are not delivered",
  host_cannot_alert: "a host cannot send alerts",
  no_curl: "a host cannot send alerts",
};

const AT_REST = ["stopped", "completed", "scheduled"];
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

/** From the states of the projects of protected hosts, and of the services. */
function runningVerdict(projects: string[], services: string[]): Status {
  const kinds = Object.entries({ project: projects, service: services });
  const expected = kinds
    .map(([noun, states]) => ({ noun, states: states.filter((state) => !AT_REST.includes(state)) }))
    .filter(({ states }) => states.length > 0);
  for (const { tone, word } of WORST_FIRST) {
    const some = (states: string[]) => states.filter((state) => state === word).length;
    const parts = expected.filter(({ states }) => some(states) > 0);
    const named = parts.map(({ noun, states }) => `${some(states)} of ${count(states.length, noun)}`).join(" and ");
    if (named) return { tone, word: `${named} ${are(some(parts.flatMap(({ states }) => states)))} ${word}` };
  }
  const [first, second] = expected;
  if (!first) {
    const noun = kinds.find(([, states]) => states.length > 0)?.[0];
    return { tone: "idle", word: noun ? `No ${noun} is running` : "No services yet" };
  }
  if (!second && first.states.length === 1) return { tone: "good", word: `The ${first.noun} is up` };
  const all = expected.map(({ noun, states }) => count(states.length, noun)).join(" and ");
  return { tone: "good", word: `${second ? "" : "All "}${all} are up` };
}

/**
 * It is green only if everything runs, at home, on a whole cluster, as safely as asked. `guarded` is undefined while the
 * protected hosts are not known. `hosted`: the rows of those hosts and their projects, which `projects` lacks.
 */
export function verdict(
  { services, hosts, causes, unattended, protects }: State,
  guarded?: ProtectedHost[],
  projects: Project[] = [],
  writers: Writer[] = [],
  hosted: Project[] = [],
): Status {
  if (writers.some((writer) => writer.fault)) return { tone: "bad", word: "A service runs twice on the same data" };
  if (protects && !guarded) return UNKNOWN;
  const members = (guarded ?? []).flatMap((host) => host.projects.map((project) => ({ ...project, of: host })));
  const running = (except: Project[]) =>
    runningVerdict(
      members.filter((one) => !one.behind && !isDrilled(one.of.service, except)).map((one) => one.state),
      services.filter((service) => !isDrilled(service.name, except)).map((service) => service.state),
    );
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
  const lapse = problem && but(LAPSES[problem.code] ?? "snapshots need attention");
  if (status.tone === "idle" && lapse) return lapse;
  if (status.tone !== "good") return status;
  const suspect = hosts.filter((host) => host.state === "suspect");
  if (suspect.length) return { tone: "warn", word: `${subject(suspect, "host")} not answering` };
  // The state is newer than `guarded`, which has yet to hear of the loss.
  const lost = members.find((one) => one.state === "up" && memberStatus(one, hosts).tone !== "good");
  if (lost) return { tone: "bad", word: `${lost.host} is down` };
  const away = guarded?.find(isAway);
  if (away && guarded?.length === 1 && services.length === 0) status.word += ` on ${away.runs_on}`;
  const failed = hosts.filter((host) => causes.some((cause) => cause.host === host.id));
  if (failed.length) return but(`${subject(failed, "host")} down`);
  const exposed = [
    ...projects.filter((project) => protectionStatus(project, hosts).tone === "warn"),
    ...members.filter((one) => memberProtection(one, one.of, hosts).tone === "warn"),
  ];
  if (exposed.length) return but(`${subject(exposed, "project")} at risk`);
  if (rows.some((project) => project.drill?.result === "failed")) return but("the last drill failed");
  return lapse ?? (away ? { tone: "busy", word: `${status.word}, away from ${away.home}` } : status);
}
