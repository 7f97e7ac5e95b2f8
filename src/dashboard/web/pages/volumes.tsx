import { usePoll } from "../poll";
import { hostLink, serviceLink } from "../route";
import { isWell, type Status } from "../status";
import { shortName, size, span } from "../text";
import type { Project, ProtectedHost, State, VolumeList, VolumeRow } from "../types";
import { isRecord, volumeName } from "../volume_names";
import { Badge, Card, Empty, Note, Progress } from "../widgets";

/** Measuring reads the files of every volume, so it is rare. */
const SIZES_EVERY_MS = 600_000;

function copyStatus(copy: VolumeRow, alone: boolean): Status {
  if (!copy.reachable) return { tone: "bad", word: "unreachable" };
  if (copy.kept_reason || copy.role === "kept") return { tone: "warn", word: "kept data" };
  if (copy.role === "primary") return { tone: "good", word: "primary" };
  if (copy.role === "standby") return { tone: copy.lag_ms === null ? "warn" : "busy", word: "standby", icon: "shield" };
  if (copy.role === "incomplete") return { tone: "warn", word: "incomplete" };
  return { tone: "idle", word: copy.role === "old" ? "outdated" : alone ? "only copy" : "separate" };
}

function detail(copy: VolumeRow): string {
  if (copy.kept_reason) return copy.kept_reason;
  if (copy.role !== "standby" || !copy.reachable) return "";
  return copy.lag_ms === null ? "lag unknown" : `${span(copy.lag_ms)} behind`;
}

const keyOf = (copy: VolumeRow) => `${copy.name} ${copy.node_id} ${copy.role}`;

type Volume = {
  name: string;
  label: string;
  stack: string;
  services: string[];
  projects: string[];
  copies: VolumeRow[];
};

function VolumeItem({ volume, sizes }: { volume: Volume; sizes: Map<string, string> }) {
  const { name, label, stack, services, projects, copies } = volume;
  const containers = [...new Set(copies.flatMap((copy) => copy.containers))];
  const others = projects.length > 1 || containers.length === 0 ? projects : containers;
  const kept = copies.every((copy) => copy.role === "kept");
  return (
    <li class="volume">
      <div>
        <b title={name}>{label}</b>
        <small class="users">
          {services.length + others.length > 0 && !kept ? "Used by" : "Not in use"}
          {services.map((service) => (
            <a key={service} href={serviceLink(service)}>
              {shortName({ name: service, stack })}
            </a>
          ))}
          <span>{!kept && others.join(", ")}</span>
        </small>
      </div>
      <ul class="copies">
        {copies.map((copy) => (
          <li key={keyOf(copy)} class="copy">
            <Badge status={copyStatus(copy, copies.length === 1)} />
            <a href={hostLink(copy.node_id)}>{copy.node}</a>
            <span class="muted">{[detail(copy), sizes.get(keyOf(copy))].filter(Boolean).join(" · ")}</span>
          </li>
        ))}
      </ul>
    </li>
  );
}

/** By stack and label, those of no stack last. The state learns of a failed host before the survey does. */
function volumesOf(all: VolumeRow[], state: State, projects: Project[], guarded: ProtectedHost[]): Volume[] {
  const members = guarded.flatMap((host) => host.projects);
  const byName = new Map<string, VolumeRow[]>();
  for (const copy of all) {
    if (isRecord(copy.name) && !copy.orphan) continue;
    const reachable = copy.reachable && isWell(copy.node, state.hosts);
    byName.set(copy.name, [...(byName.get(copy.name) ?? []), { ...copy, reachable }]);
  }
  const volumes = [...byName].map(([name, copies]) => {
    const users = state.services.filter((service) => copies.some((copy) => copy.services.includes(service.name)));
    const services = users.map((service) => service.name);
    const owners = [...new Set(copies.flatMap((copy) => copy.projects))];
    const folderOf = (owner: string) => members.find((project) => project.name === owner)?.folder;
    const stack =
      owners.find((owner) => `${name}/`.startsWith(`${folderOf(owner)}/`)) ?? owners[0] ?? users[0]?.stack ?? "";
    const directory = projects.find((project) => project.name === stack)?.directory;
    // A protected project's whole folder is one item, and `./` would say nothing.
    const label = volumeName(name, state.anonymous, stack, owners.length > 0 ? "" : directory);
    // The agent lists a folder on its primary only if a container writes to that very path, not to one inside it.
    const holder = members.find((project) => owners.includes(project.name) && project.data.includes(name))?.host;
    const host = state.hosts.find((one) => one.name === holder && one.state !== "left");
    if (host && copies[0] && !copies.some((copy) => copy.node === host.name || copy.role === "primary")) {
      const reachable = isWell(host.name, state.hosts);
      copies.push({ ...copies[0], node: host.name, node_id: host.id, reachable, role: "primary" });
    }
    copies.sort((a, b) => Number(b.role === "primary") - Number(a.role === "primary"));
    return { name, label, stack, services, projects: owners, copies };
  });
  const rank = (volume: Volume) =>
    Number(!volume.stack) + Number(volume.services.length + volume.projects.length === 0);
  return volumes.sort((a, b) => rank(a) - rank(b) || a.stack.localeCompare(b.stack) || a.label.localeCompare(b.label));
}

export function VolumesPage({ state, guarded }: { state: State; guarded: ProtectedHost[] }) {
  const projects = usePoll<Project[]>("projects", 30_000).data ?? [];
  const polled = usePoll<VolumeList>("volumes", 3000);
  const measured = usePoll<VolumeList>("volume-sizes", SIZES_EVERY_MS);
  const sizes = new Map<string, string>();
  for (const copy of measured.data?.volumes ?? [])
    if (copy.bytes !== null) sizes.set(keyOf(copy), `${copy.bytes_partial ? "over " : ""}${size(copy.bytes)}`);

  const volumes = volumesOf(polled.data?.volumes ?? [], state, projects, guarded);
  const stacks = [...new Set(volumes.map((volume) => volume.stack))];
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
      {polled.data && volumes.length === 0 && <Empty>No host has a volume.</Empty>}
      <div class="column">
        {stacks.map((stack) => (
          <Card key={stack} title={stack || "In no project"}>
            <ul class="rows">
              {volumes
                .filter((volume) => volume.stack === stack)
                .map((volume) => (
                  <VolumeItem key={volume.name} volume={volume} sizes={sizes} />
                ))}
            </ul>
          </Card>
        ))}
      </div>
    </>
  );
}
