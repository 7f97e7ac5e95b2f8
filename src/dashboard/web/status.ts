// How states are worded and coloured.

import type {
  Cause,
  Fate,
  Host,
  Project,
  ProtectedContainer,
  ProtectedHost,
  ProtectedProject,
  Protection,
  Risks,
  Service,
  Symptom,
  Task,
} from "./types";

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

const PROTECTION: Record<Protection, Status> = {
  off: { tone: "idle", word: "not protected" },
  protected: { tone: "good", word: "protected", icon: "shield" },
  manual: { tone: "busy", word: "manual failover", icon: "shield" },
  syncing: { tone: "busy", word: "getting ready" },
  at_risk: { tone: "warn", word: "at risk" },
  stopped: { tone: "idle", word: "stopped" },
  down: { tone: "bad", word: "down" },
};
const COPYING: Status = { tone: "busy", word: "copying" };
export const UNSURE: Status = { tone: "warn", word: "unknown" };

/** What is down comes first, and then what is degraded. The rest keeps its order, so that a rollout moves no row. */
export function worstFirst<T>(items: T[], statesOf: (item: T) => string[]): T[] {
  const rank = (states: string[]) => (states.includes("down") ? 0 : states.includes("degraded") ? 1 : 2);
  return [0, 1, 2].flatMap((wanted) => items.filter((item) => rank(statesOf(item)) === wanted));
}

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
export function protectionStatus(
  project: Pick<Project, "protection" | "primary" | "standbys"> & Partial<Pick<Project, "drill" | "copying">>,
  hosts: Host[],
): Status {
  if (project.drill?.result === "running") return { tone: "busy", word: "in a drill" };
  if (project.protection === "syncing" && project.copying) return COPYING;
  const status = PROTECTION[project.protection];
  if (project.protection !== "protected" && project.protection !== "manual") return status;
  if ([project.primary, ...project.standbys].some((name) => name && !isWell(name, hosts))) return PROTECTION.at_risk;
  if (project.drill?.result === "failed") return { tone: "warn", word: "drill failed" };
  return hosts.some(isSilent) ? { ...status, tone: "idle" } : status;
}

/** Of a project without data. Nothing is said without a forecast, which covers only what runs. */
export function survivalStatus(services: Service[], hosts: Host[], risks?: Risks): Status | null {
  const serving = services.filter(
    (service) => !service.mode.endsWith("job") && serviceStatus(service, hosts).tone !== "idle",
  );
  if (!risks || serving.length === 0 || serving.some((service) => service.running === 0)) return null;
  const found = serving.map((service) => risks[service.id]?.survival);
  if (found.includes("no") || found.includes("loses_data"))
    return { tone: "idle", word: "would not survive a host's loss" };
  if (found.includes("unknown") || hosts.some((host) => host.state === "suspect"))
    return { tone: "idle", word: "may not survive a host's loss" };
  return { tone: "good", word: "survives a host's loss" };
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
  if (host.shut_down) return { tone: "warn", word: "shut down" };
  if (host.state === "dead") return { tone: "bad", word: "down" };
  if (host.state === "left") return { tone: "idle", word: "left" };
  if (host.state === "engine down") return { tone: "bad", word: "Docker down" };
  if (host.state === "suspect") return { tone: "warn", word: "not answering" };
  if (host.availability !== "active")
    return { tone: "idle", word: host.availability === "drain" ? "drained" : "paused" };
  if (host.state === "ready") return { tone: "good", word: "up" };
  return { tone: host.state === "witness" || host.state === "full member" ? "good" : "warn", word: host.state };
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

// Protected hosts. Their answer, too, can be seconds older than `hosts`.

export function isAway(host: ProtectedHost): boolean {
  return host.runs_on !== "" && host.runs_on !== host.home;
}

/** The agent's word. It has none for a project that stays behind, until Docker has listed its containers. */
export function memberStatus({ state, host }: ProtectedProject, hosts: Host[]): Status {
  if (state === "moving") return { tone: "busy", word: state };
  return !state || (state === "up" && !isWell(host, hosts)) ? UNSURE : { tone: SERVICE_TONES[state], word: state };
}

/** What a failover would do with it, or has done. */
export function memberProtection(project: ProtectedProject, host: ProtectedHost, hosts: Host[]): Status {
  if (project.behind) return { tone: project.findings.length ? "warn" : "idle", word: "not protected" };
  if (project.fate === "left") return { tone: "bad", word: project.host ? `left on ${project.host}` : "left" };
  if (project.protection === "stopped" && project.state === "down") return PROTECTION.down;
  if (project.protection === "syncing" && project.fate === "first_copy") return { ...COPYING, word: "first copy" };
  return protectionStatus({ protection: project.protection, primary: host.runs_on, standbys: host.standbys }, hosts);
}

/** Its state is empty if Docker has not answered, or no longer has it. */
export function containerStatus({ state, health, failure }: ProtectedContainer): Status {
  if (state === "restarting" || state === "dead") return { tone: "bad", word: state };
  if (failure && state !== "running") return { tone: "bad", word: "failed" };
  if (state !== "running")
    return { tone: "idle", word: state === "exited" || state === "created" ? "stopped" : state || "unknown" };
  if (failure || health === "unhealthy") return { tone: "bad", word: health === "unhealthy" ? health : "failing" };
  return { tone: health === "starting" ? "busy" : "good", word: health || state };
}

export const isCutOff = ({ code }: Symptom) => code === "cut_off";

/** Whether the host's card says the same, in its story or as a finding. */
export function isTold({ code, service, project }: Symptom, host: ProtectedHost): boolean {
  const whole = service === host.service || project === host.name;
  if (whole && host.story && (code === "project_away" || (host.state !== "up" && code === "waiting"))) return true;
  const findings = host.projects.flatMap((one) => (whole || one.name === project ? one.findings : []));
  return [...findings, ...(whole ? host.risks : [])].some((finding) => finding.code === code);
}
