// How states are worded and coloured.

import { count } from "./text";
import type { Cause, Fate, Host, Project, Service, State, Task, Writer } from "./types";

export type Tone = "good" | "warn" | "bad" | "busy" | "idle";
export type Status = { tone: Tone; word: string; icon?: "shield" };

const SERVICE_TONES: Record<Service["state"], Tone> = {
  up: "good",
  starting: "busy",
  updating: "busy",
  degraded: "warn",
  down: "bad",
  stopped: "idle",
  completed: "idle",
  scheduled: "idle",
};

const PROTECTION: Record<Project["protection"], Status> = {
  off: { tone: "idle", word: "not protected" },
  protected: { tone: "good", word: "protected", icon: "shield" },
  manual: { tone: "busy", word: "manual failover", icon: "shield" },
  syncing: { tone: "busy", word: "getting ready" },
  at_risk: { tone: "warn", word: "at risk" },
  stopped: { tone: "idle", word: "stopped" },
  down: { tone: "bad", word: "down" },
};
const UNSURE: Status = { tone: "warn", word: "unknown" };

/** The host or its Docker does not answer. */
export function isSilent(host: Host): boolean {
  return host.state === "dead" || host.state === "suspect" || host.state === "engine down";
}

export function isWell(name: string, hosts: Host[]): boolean {
  return hosts.some((host) => host.name === name && !isSilent(host) && !isGone(host));
}

export function serviceStatus(service: Service, hosts: Host[]): Status {
  if (service.state === "up" && !service.hosts.every((name) => isWell(name, hosts))) return UNSURE;
  return { tone: SERVICE_TONES[service.state], word: service.state };
}

/** `hosts` can be seconds newer than `project`, and any of them can be a voter. */
export function protectionStatus(project: Project, hosts: Host[]): Status {
  if (project.drill?.result === "running") return { tone: "busy", word: "in a drill" };
  if (project.protection === "syncing" && project.copying) return { tone: "busy", word: "copying" };
  const status = PROTECTION[project.protection];
  if (project.protection !== "protected" && project.protection !== "manual") return status;
  if ([project.primary, ...project.standbys].some((name) => name && !isWell(name, hosts))) return PROTECTION.at_risk;
  if (project.drill?.result === "failed") return { tone: "warn", word: "drill failed" };
  return hosts.some(isSilent) ? { ...status, tone: "idle" } : status;
}

/** The objections that the loss of any host can raise. */
const TOO_FEW_HOSTS = ["voters_down", "no_quorum"];

/** Whether the cause is why the project is at risk or down. */
export function isBehind(cause: Cause, project: Project): boolean {
  if (project.protection !== "at_risk" && project.protection !== "down") return false;
  if (cause.services.some((name) => project.services.includes(name))) return true;
  const objected = (code: string) => project.objections.some((one) => one.code === code);
  if (cause.host && TOO_FEW_HOSTS.some(objected)) return true;
  return cause.symptoms.some(({ code, service }) => project.services.includes(service) && objected(code));
}

export function isDrilled(service: string, projects: Project[]): boolean {
  return projects.some((project) => project.drill?.result === "running" && project.services.includes(service));
}

export function isGone(host: Host): boolean {
  return host.state === "dead" || host.state === "left";
}

export function takesTasks(host: Host): boolean {
  return host.state === "ready" && host.availability === "active";
}

export function hostStatus(host: Host): Status {
  if (host.state === "dead") return { tone: "bad", word: "down" };
  if (host.state === "left") return { tone: "idle", word: "left" };
  if (host.state === "engine down") return { tone: "bad", word: "Docker down" };
  if (host.state === "suspect") return { tone: "warn", word: "not answering" };
  if (host.availability !== "active")
    return { tone: "idle", word: host.availability === "drain" ? "drained" : "paused" };
  if (host.state === "ready") return { tone: "good", word: "up" };
  return { tone: host.state === "witness" ? "good" : "warn", word: host.state };
}

export function taskStatus(task: Task, host?: Host): Status {
  if (["failed", "rejected", "unhealthy"].includes(task.state)) return { tone: "bad", word: task.state };
  if (["complete", "shutdown", "remove", "orphaned"].includes(task.state)) return { tone: "idle", word: task.state };
  if (host && isGone(host)) return { tone: "idle", word: "lost" };
  if (host && isSilent(host)) return UNSURE;
  if (!task.wanted) return { tone: "idle", word: "stopping" };
  if (task.state === "running") return { tone: "good", word: "running" };
  return { tone: task.error ? "warn" : "busy", word: task.state };
}

export function fateStatus(fate: Fate): Status {
  if (fate.kind === "waits") return { tone: "bad", word: "stays down" };
  if (fate.kind === "unknown") return { tone: "warn", word: "not certain" };
  if (fate.kind === "moves_without_data") return { tone: "warn", word: "without data" };
  return fate.kind === "moves" ? { tone: "good", word: "moves" } : { tone: "idle", word: "ends" };
}

function servicesVerdict(services: Service[]): Status {
  const some = (state: Service["state"]) => services.filter((service) => service.state === state).length;
  const are = (number: number) => (number === 1 ? "is" : "are");
  const expected = services.length - some("stopped") - some("completed") - some("scheduled");
  const part = (number: number, word: string) => `${number} of ${count(expected, "service")} ${are(number)} ${word}`;
  if (some("down")) return { tone: "bad", word: part(some("down"), "down") };
  if (some("degraded")) return { tone: "warn", word: part(some("degraded"), "degraded") };
  if (some("starting")) return { tone: "busy", word: part(some("starting"), "starting") };
  if (some("updating")) return { tone: "busy", word: part(some("updating"), "updating") };
  if (expected === 0) return { tone: "idle", word: services.length ? "No service is running" : "No services yet" };
  return { tone: "good", word: expected === 1 ? "The service is up" : `All ${expected} services are up` };
}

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

/** The answer to "are my apps up?". It is green only if every service runs, on a whole cluster, as safely as asked. */
export function verdict(
  { services, hosts, causes, unattended }: State,
  projects: Project[] = [],
  writers: Writer[] = [],
): Status {
  const status = servicesVerdict(services);
  if (writers.some((writer) => writer.fault)) return { tone: "bad", word: "A service runs twice on the same data" };
  const subject = (all: { name: string }[], noun: string) =>
    all.length === 1 ? `${all[0]?.name} is` : `${count(all.length, noun)} are`;
  const drilled = projects.filter((project) => project.drill?.result === "running");
  const others = servicesVerdict(services.filter((service) => !isDrilled(service.name, drilled)));
  if (drilled.length && ["good", "idle"].includes(others.tone) && !hosts.some(isSilent))
    return { tone: "busy", word: `${subject(drilled, "project")} in a drill` };
  const problem = unattended.problems[0];
  const lapse: Status | undefined = problem && {
    tone: "warn",
    word: `${status.word}, but ${LAPSES[problem.code] ?? "snapshots need attention"}`,
  };
  if (status.tone === "idle" && lapse) return lapse;
  if (status.tone !== "good") return status;
  const suspect = hosts.filter((host) => host.state === "suspect");
  const failed = hosts.filter((host) => causes.some((cause) => cause.host === host.id));
  const exposed = projects.filter((project) => protectionStatus(project, hosts).tone === "warn");
  if (suspect.length) return { tone: "warn", word: `${subject(suspect, "host")} not answering` };
  if (failed.length) return { tone: "warn", word: `${status.word}, but ${subject(failed, "host")} down` };
  if (exposed.length) return { tone: "warn", word: `${status.word}, but ${subject(exposed, "project")} at risk` };
  return lapse ?? status;
}
