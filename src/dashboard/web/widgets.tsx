import { type ComponentChildren, createContext } from "preact";
import { useContext, useState } from "preact/hooks";
import { messageOf, post } from "./api";
import type { Polled } from "./poll";
import type { Status, Tone } from "./status";
import { clock, sizeOf, withLocalTimes, withoutNodeId } from "./text";
import type { AnonymousVolume, ClusterEvent, HostUsage, Service, Share } from "./types";
import { GENERATED, mountName } from "./volume_names";

const ICONS = {
  good: "M5 12.5 10 17.5 19 7.5",
  bad: "M7 7l10 10M17 7 7 17",
  warn: "M12 6v8M12 18v.1",
  busy: "M19 12a7 7 0 1 1-2.5-5.4M17.5 3v4.5H13",
  idle: "M7 12h10",
  shield: "M12 3.5 5 6v5.5c0 4.3 2.8 7.4 7 9 4.2-1.6 7-4.7 7-9V6z",
  open: "M8 16 17 7M9.5 7H17v7.5",
  theme: "M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5z",
};

export function Icon({ name }: { name: keyof typeof ICONS }) {
  return (
    <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">
      <path d={ICONS[name]} />
    </svg>
  );
}

/** A state in shape, word and colour, so that none of them has to carry it alone. */
export function Badge({ status }: { status: Status }) {
  return (
    <span class={`badge ${status.tone}`}>
      <Icon name={status.icon ?? status.tone} />
      {status.word}
    </span>
  );
}

export function Note({ tone, children }: { tone: Tone; children: ComponentChildren }) {
  return (
    <div class={`note ${tone}`}>
      <Icon name={tone} />
      <div>{children}</div>
    </div>
  );
}

/** `url`: from app_link.ts. */
export function AppLink({ url }: { url: string }) {
  return (
    <a class="app" href={url} target="_blank" rel="noreferrer" title={url}>
      <span>{url.replace(/^http:\/\/|^https:\/\/(?=[a-z])/i, "")}</span>
      <Icon name="open" />
    </a>
  );
}

export const AnonymousVolumes = createContext<AnonymousVolume[]>([]);

/** The agent's messages put commands between backticks. Those need a volume's real name. */
export function Sentence({ text }: { text: string }) {
  const anonymous = useContext(AnonymousVolumes);
  const readable = (part: string) =>
    withLocalTimes(part).replace(GENERATED, (name) => mountName(name, anonymous) ?? name);
  const parts = text.split(/`((?:kith |docker |--)[^`]*)`/);
  return <>{parts.map((part, index) => (index % 2 ? <code key={part}>{part}</code> : readable(part)))}</>;
}

export function Folded({ label, open, sentences }: { label: string; open: boolean; sentences: string[] }) {
  if (sentences.length === 0) return null;
  return (
    <details open={open}>
      <summary>{label}</summary>
      <ul>
        {sentences.map((text) => (
          <li key={text}>
            <Sentence text={text} />
          </li>
        ))}
      </ul>
    </details>
  );
}

type CardProps = { title: ComponentChildren; aside?: ComponentChildren; children: ComponentChildren };

export function Card({ title, aside, children }: CardProps) {
  return (
    <section class="card">
      <header>
        <h2>{title}</h2>
        {aside}
      </header>
      {children}
    </section>
  );
}

export function Empty({ children }: { children: ComponentChildren }) {
  return <p class="empty">{children}</p>;
}

/** What to show in place of, or above, an answer that is missing or outdated. */
export function Progress({ of }: { of: Polled<unknown> }) {
  if (of.failure) return <Note tone="bad">{of.failure.message}</Note>;
  return of.data === undefined ? <Empty>Loading…</Empty> : null;
}

/** Has the agent read a kept list again. */
export function Refresh({ path, label, busy }: { path: string; label: string; busy?: boolean }) {
  const [problem, setProblem] = useState("");
  const ask = () =>
    post(path).then(
      () => setProblem(""),
      (error) => setProblem(messageOf(error)),
    );
  return (
    <span class="refresh">
      <button type="button" disabled={busy} onClick={ask}>
        {label}
      </button>
      {problem && <small role="alert">{problem}</small>}
    </span>
  );
}

export function Facts({ facts }: { facts: [string, ComponentChildren][] }) {
  return (
    <dl class="facts card">
      {facts
        .filter(([, value]) => value)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}

export function Search({ label, value, onChange }: { label: string; value: string; onChange: (text: string) => void }) {
  return (
    <input
      type="search"
      aria-label={label}
      placeholder={label}
      value={value}
      onInput={(event) => onChange(event.currentTarget.value)}
    />
  );
}

export function contains(text: string, wanted: string): boolean {
  return text.toLowerCase().includes(wanted.trim().toLowerCase());
}

/** The first `most` of a list, and a button for the rest. */
export function useFirst<T>(items: T[], most: number): [T[], ComponentChildren] {
  const [all, setAll] = useState(false);
  if (all || items.length <= most) return [items, null];
  const more = (
    <button type="button" class="more" onClick={() => setAll(true)}>
      Show {items.length - most} more
    </button>
  );
  return [items.slice(0, most), more];
}

export function Bar({ part, tone }: { part: number; tone: Tone }) {
  return (
    <span class={`bar ${tone}`}>
      <span style={{ width: `${Math.min(100, 100 * part)}%` }} />
    </span>
  );
}

function Meter({ name, share, bytes }: { name: string; share?: Share | null; bytes?: boolean }) {
  const part = share ? share.used / share.total : 0;
  return (
    <div class="meter">
      <span>{name}</span>
      <b>{share ? `${Math.round(100 * part)}%` : "–"}</b>
      <Bar part={part} tone={name === "CPU" || part < 0.85 ? "busy" : part < 0.95 ? "warn" : "bad"} />
      {share && bytes && <small>{sizeOf(share.used, share.total)}</small>}
    </div>
  );
}

export function Meters({ usage, bytes }: { usage?: HostUsage; bytes?: boolean }) {
  if (usage?.error && !usage.memory) return <p class="muted">No figures: {usage.error}</p>;
  return (
    <div class="meters">
      <Meter name="CPU" share={usage?.cpu} />
      <Meter name="Memory" share={usage?.memory} bytes={bytes} />
      <Meter name="Disk" share={usage?.disk} bytes={bytes} />
    </div>
  );
}

/** Nothing once the rollout has completed. */
export function Rollout({ service: { rollout, desired } }: { service: Service }) {
  if (!rollout || rollout.state.endsWith("completed")) return null;
  const paused = rollout.state.endsWith("paused");
  const what = rollout.state.startsWith("rollback") ? "Rollback" : "Update";
  return (
    <div class="rollout">
      <Bar part={rollout.done / Math.max(desired, 1)} tone={paused ? "warn" : "busy"} />
      {`${what}${paused ? " paused" : ""}: ${Math.min(rollout.done, desired)} of ${desired} replaced`}
    </div>
  );
}

const EVENT_TONES: Record<string, Tone> = { dead: "bad", failed: "bad", rejected: "bad", suspect: "warn" };

export function EventList({ events }: { events: ClusterEvent[] }) {
  if (events.length === 0) return <Empty>No events.</Empty>;
  return (
    <ol class="events">
      {events.map((event) => (
        <li key={event.at + event.text} class={EVENT_TONES[event.action]}>
          <time>{clock(event.at)}</time>
          <span>
            <Sentence text={withoutNodeId(event.summary || event.text)} />
          </span>
        </li>
      ))}
    </ol>
  );
}
