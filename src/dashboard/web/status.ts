// How states are worded and coloured.

import { count } from "./text";
import type { Fate, Host, Service, State, Task } from "./types";

export type Tone = "good" | "warn" | "bad" | "busy" | "idle";
export type Status = { tone: Tone; word: string };

const SERVICE_TONES: Record<Service["state"], Tone> = {
  up: "good",
  starting: "busy",
  updating: "busy",
  degraded: "warn",
  down: "bad",
  stopped: "idle",
  completed: "idle",
};

export function serviceStatus(service: Service): Status {
  return { tone: SERVICE_TONES[service.state], word: service.state };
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

export function needsAttention(service: Service): boolean {
  return service.state === "down" || service.state === "degraded";
}

/** The answer to "are my apps up?". It is green only if every service that should run does. */
export function verdict({ services }: Pick<State, "services">): Status {
  const some = (state: Service["state"]) => services.filter((service) => service.state === state).length;
  const are = (number: number) => (number === 1 ? "is" : "are");
  const expected = services.length - some("stopped") - some("completed");
  const part = (number: number, word: string) => `${number} of ${count(expected, "service")} ${are(number)} ${word}`;
  if (some("down")) return { tone: "bad", word: part(some("down"), "down") };
  if (some("degraded")) return { tone: "warn", word: part(some("degraded"), "degraded") };
  if (some("starting")) return { tone: "busy", word: part(some("starting"), "starting") };
  if (some("updating")) return { tone: "busy", word: part(some("updating"), "updating") };
  if (expected === 0) return { tone: "idle", word: services.length ? "No service is running" : "No services yet" };
  return { tone: "good", word: expected === 1 ? "The service is up" : `All ${expected} services are up` };
}
