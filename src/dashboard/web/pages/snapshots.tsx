// The snapshots in the repository, by project.

import { usePoll } from "../poll";
import type { Status } from "../status";
import { clock, count, size } from "../text";
import type { StoredSnapshot, Unattended } from "../types";
import { Badge, Card, Empty, Progress, Sentence, useFirst } from "../widgets";
import { CLUSTER_PROJECT, LastSnapshot, SNAPSHOT_HINT } from "./unattended";

/** Each listing runs restic, and some storage charges for its requests. A new snapshot causes one at once. */
const LIST_EVERY_MS = 600_000;
const FIRST_ROWS = 5;
const KINDS = { scheduled: "scheduled", manual: "taken by hand", deploy: "before a deploy" };

function storedStatus({ good, gaps }: StoredSnapshot): Status {
  if (!good) return { tone: "idle", word: "incomplete" };
  return gaps ? { tone: "warn", word: "with gaps" } : { tone: "good", word: "complete" };
}

function Row({ snapshot }: { snapshot: StoredSnapshot }) {
  const { id, time, kind, bytes, has, lacks, own } = snapshot;
  const facts = [
    size(bytes),
    KINDS[kind],
    has.length > 0 && `has ${has.join(", ")}`,
    lacks.length > 0 && `lacks ${lacks.join(", ")}`,
    !own && "from another cluster",
  ];
  return (
    <li class="stored">
      <Badge status={storedStatus(snapshot)} />
      <time>{clock(Date.parse(time))}</time>
      <span>
        <code>{id}</code>
      </span>
      <span class="detail">{facts.filter(Boolean).join(" · ")}</span>
    </li>
  );
}

type Props = { unattended: Unattended };

/** `snapshots`: the newest first. */
function OfProject({ project, snapshots, unattended }: Props & { project: string; snapshots: StoredSnapshot[] }) {
  const [shown, more] = useFirst(snapshots, FIRST_ROWS);
  const title = snapshots.some(({ has }) => has.length > 0) ? `Projects of ${project.replace(/^host-/, "")}` : project;
  return (
    <Card
      title={project === CLUSTER_PROJECT ? `${project}: settings, and services outside stacks` : title}
      aside={<small>{count(snapshots.length, "snapshot")}</small>}
    >
      <ul class="rows">
        {shown.map((snapshot) => (
          <Row key={snapshot.id} snapshot={snapshot} />
        ))}
      </ul>
      {more}
      {unattended.snapshots.some((one) => one.project === project) && (
        <LastSnapshot stack={project} unattended={unattended} />
      )}
    </Card>
  );
}

function Repository({ unattended }: Props) {
  const newest = Math.max(0, ...unattended.snapshots.map((one) => Date.parse(one.last_success ?? "") || 0));
  const polled = usePoll<StoredSnapshot[]>(`snapshots?newest=${newest}`, LIST_EVERY_MS);
  if (!polled.data) return <Progress of={polled} />;
  const snapshots = [...polled.data].reverse();
  const projects = [...new Set([...unattended.snapshots, ...snapshots].map((one) => one.project))];
  projects.sort((a, b) => Number(a === CLUSTER_PROJECT) - Number(b === CLUSTER_PROJECT) || a.localeCompare(b));
  return (
    <>
      <Progress of={polled} />
      <p class="muted">
        <Sentence text="To restore one, run `kith snapshot restore PROJECT ID`." />
      </p>
      {projects.map((project) => (
        <OfProject
          key={project}
          project={project}
          snapshots={snapshots.filter((one) => one.project === project)}
          unattended={unattended}
        />
      ))}
    </>
  );
}

export function SnapshotsPage({ unattended }: Props) {
  return (
    <>
      <div class="title">
        <h1>Snapshots</h1>
      </div>
      {unattended.snapshot_state === "off" ? (
        <Empty>
          <Sentence text={SNAPSHOT_HINT} />
        </Empty>
      ) : (
        <Repository unattended={unattended} />
      )}
    </>
  );
}
