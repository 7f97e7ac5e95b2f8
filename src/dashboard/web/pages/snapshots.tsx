// The snapshots in the repository, by project.

import { useEffect } from "preact/hooks";
import { post } from "../api";
import { usePoll } from "../poll";
import type { Status } from "../status";
import { clock, count, size } from "../text";
import type { Kept, StoredSnapshot, Unattended } from "../types";
import { Badge, Card, Empty, Note, Progress, Refresh, Sentence, useFirst } from "../widgets";
import { RestorePoints } from "./points";
import { CLUSTER_PROJECT, LastSnapshot, SNAPSHOT_HINT } from "./unattended";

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

/** Where the list is from, and how old it is. */
function Listing({ kept: { source, rows, read_ms, reading, error } }: { kept: Kept<StoredSnapshot> }) {
  const age = rows && `This list is from ${clock(read_ms)}.`;
  if (!error)
    return (
      <p class="muted listing">
        {reading ? "Reading the repository" : "Repository:"} <code>{source}</code>
        {reading ? "…" : "."} {age}
      </p>
    );
  return (
    <Note tone="bad">
      <p>
        The repository <code>{source}</code> cannot be read: {error.replace(/\.$/, "")}. {age}
      </p>
      <Refresh path="snapshots" label={reading ? "Trying again…" : "Try again"} busy={reading} />
    </Note>
  );
}

/** The agent keeps the list, and decides when to read the repository again. */
function Repository({ unattended }: Props) {
  const polled = usePoll<Kept<StoredSnapshot>>("snapshots", 2000);
  const opened = !!polled.data;
  useEffect(() => {
    // If this fails, the list still has its time.
    if (opened) post("snapshots").catch(() => {});
  }, [opened]);
  const head = (
    <>
      <Progress of={polled} />
      {polled.data && <Listing kept={polled.data} />}
    </>
  );
  if (!polled.data?.rows) return head;
  const snapshots = [...polled.data.rows].reverse();
  const projects = [...new Set([...unattended.snapshots, ...snapshots].map((one) => one.project))];
  projects.sort((a, b) => Number(a === CLUSTER_PROJECT) - Number(b === CLUSTER_PROJECT) || a.localeCompare(b));
  return (
    <>
      {head}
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
      <RestorePoints />
    </>
  );
}
