/** Control characters other than tab and newline, and those that reverse the direction of text. */
const HIDDEN = /[^\P{Cc}\t\n]|[\u202a-\u202e\u2066-\u2069]/gu;

/** Spells them out, as the command line does. */
export function visible(text: string): string {
  return text.replace(HIDDEN, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? "" : "s"}`;
}

export function listed(names: string[], most = 3): string {
  return names.length <= most ? names.join(", ") : `${names.slice(0, most - 1).join(", ")} +${names.length - most + 1}`;
}

export function size(bytes: number): string {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
  const value = bytes / 1024 ** power;
  return `${value.toFixed(power > 0 && value < 10 ? 1 : 0)} ${units[power]}`;
}

/** `190 of 252 GiB` */
export function sizeOf(part: number, whole: number): string {
  const [number, unit = ""] = size(part).split(" ");
  return `${size(whole).endsWith(` ${unit}`) ? number : size(part)} of ${size(whole)}`;
}

export function span(ms: number): string {
  const seconds = Math.max(0, Math.ceil(ms / 1000));
  if (seconds < 120) return `${seconds} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/** `2 min 14 s`. Unlike `span`, it keeps the seconds of anything below an hour. It rounds them up. */
export function duration(ms: number): string {
  if (ms < 10_000) return `${(Math.ceil(Math.max(ms, 0) / 100) / 10).toFixed(1)} s`;
  const seconds = Math.ceil(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h ${Math.floor(seconds / 60) % 60} min` : span(ms);
}

const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: "medium", hourCycle: "h23" });
const MINUTE = new Intl.DateTimeFormat(undefined, { timeStyle: "short", hourCycle: "h23" });
const DAY = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric" });
const DATE = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });

/** With the day unless that is today, and with the year unless it is this one. */
export function clock(ms: number, time = TIME): string {
  const [then, now] = [new Date(ms), new Date()];
  if (then.toDateString() === now.toDateString()) return time.format(ms);
  return `${(then.getFullYear() === now.getFullYear() ? DAY : DATE).format(ms)} ${time.format(ms)}`;
}

/** The agent's sentences have `2027-01-31 06:18 UTC`, and the page has only the browser's time zone. */
export function withLocalTimes(text: string): string {
  return text.replace(/\b(\d{4}-\d\d-\d\d) (\d\d:\d\d) UTC\b/g, (whole, day, time) => {
    const ms = Date.parse(`${day}T${time}Z`);
    return Number.isNaN(ms) ? whole : clock(ms, MINUTE);
  });
}

/** The agent's clauses lack a full stop, and some a capital. A name at the start keeps its spelling. */
export function sentence(clause: string): string {
  const text = clause.replace(
    /^(an?|the|its?|they|their|there|container|no|half|only|protected) /,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  );
  return text.endsWith(".") ? text : `${text}.`;
}

export function withoutDigest(image: string): string {
  return image.replace(/@sha256:\w+$/, "");
}

/** An event names a global service's task by its host's id, and then names the host again. */
export function withoutNodeId(event: string): string {
  return event.replace(/^([\w-]+)\.[0-9a-z]{25}(?= )/, "$1");
}

/** Without the prefix of its stack. */
export function shortName({ name, stack }: { name: string; stack: string }): string {
  return stack && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
}

export function taskName(task: { service: string; slot: number | null }): string {
  return task.slot === null ? task.service : `${task.service}.${task.slot}`;
}
