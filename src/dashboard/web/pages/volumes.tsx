import { usePoll } from "../poll";
import { hostLink, serviceLink } from "../route";
import type { Status } from "../status";
import { size, span } from "../text";
import type { VolumeCopy, Volumes } from "../types";
import { Badge, Card, Empty, Note, Progress } from "../widgets";

/** Measuring reads the files of every volume, so it is rare. */
const SIZES_EVERY_MS = 600_000;

function copyStatus(copy: VolumeCopy, alone: boolean): Status {
  if (!copy.reachable) return { tone: "bad", word: "unreachable" };
  if (copy.role === "primary") return { tone: "good", word: "primary" };
  if (copy.role === "standby") return { tone: copy.lag_ms === null ? "warn" : "busy", word: "standby" };
  if (copy.role === "incomplete") return { tone: "warn", word: "incomplete" };
  if (copy.role === "kept") return { tone: "warn", word: "set aside" };
  return { tone: "idle", word: copy.role === "old" ? "outdated" : alone ? "only copy" : "separate" };
}

function lag(copy: VolumeCopy): string {
  if (copy.role !== "standby") return "";
  return copy.lag_ms === null ? "lag unknown" : `${span(copy.lag_ms)} behind`;
}

const keyOf = (copy: VolumeCopy) => `${copy.name} ${copy.node_id} ${copy.role}`;

function Volume({ name, copies, sizes }: { name: string; copies: VolumeCopy[]; sizes: Map<string, string> }) {
  const services = [...new Set(copies.flatMap((copy) => copy.services))];
  const containers = [...new Set(copies.flatMap((copy) => copy.containers))];
  return (
    <Card title={name}>
      <ul class="rows">
        {copies.map((copy) => (
          <li key={keyOf(copy)} class="copy">
            <Badge status={copyStatus(copy, copies.length === 1)} />
            <a href={hostLink(copy.node_id)}>{copy.node}</a>
            <span class="muted">{[lag(copy), sizes.get(keyOf(copy))].filter(Boolean).join(" · ")}</span>
          </li>
        ))}
      </ul>
      <footer>
        <p class="users">
          <span class="muted">{services.length + containers.length ? "Used by" : "Not in use"}</span>
          {services.map((service) => (
            <a key={service} href={serviceLink(service)}>
              {service}
            </a>
          ))}
          {containers.join(", ")}
        </p>
      </footer>
    </Card>
  );
}

export function VolumesPage() {
  const polled = usePoll<Volumes>("volumes", 3000);
  const measured = usePoll<Volumes>("volume-sizes", SIZES_EVERY_MS);
  const sizes = new Map<string, string>();
  for (const copy of measured.data?.volumes ?? [])
    if (copy.bytes !== null) sizes.set(keyOf(copy), `${copy.bytes_partial ? "over " : ""}${size(copy.bytes)}`);

  const volumes = new Map<string, VolumeCopy[]>();
  for (const copy of polled.data?.volumes ?? []) volumes.set(copy.name, [...(volumes.get(copy.name) ?? []), copy]);
  const unused = (copies: VolumeCopy[]) => Number(copies.every((copy) => copy.services.length === 0));
  return (
    <>
      <div class="title">
        <h1>Volumes</h1>
      </div>
      <Progress of={polled} />
      {polled.data?.unchecked.map(({ node, why }) => (
        <Note key={node} tone="warn">
          {node} {why}. Its volumes are shown as last known.
        </Note>
      ))}
      {polled.data && volumes.size === 0 && <Empty>No host has a volume.</Empty>}
      <div class="grid">
        {[...volumes]
          .sort(([, a], [, b]) => unused(a) - unused(b))
          .map(([name, copies]) => (
            <Volume key={name} name={name} copies={copies} sizes={sizes} />
          ))}
      </div>
    </>
  );
}
