// Snapshots, scheduled runs and alerts.

import type { Status } from "../status";
import { count, listed } from "../text";
import { Ago, Due } from "../times";
import type { Schedule, Unattended } from "../types";
import { Badge, Card, Sentence } from "../widgets";

/** The project that holds the services outside stacks. */
export const CLUSTER_PROJECT = "_cluster";
export const SNAPSHOT_HINT = "Run `kith snapshot setup` to back up your projects.";
const NOT_SET_UP: Status = { tone: "idle", word: "not set up" };

function Next({ time }: { time: string | null }) {
  return time ? (
    <>
      {" "}
      · next <Due ms={Date.parse(time)} />
    </>
  ) : null;
}

export function Runs({ schedule }: { schedule: Schedule }) {
  const { last, running, overdue } = schedule;
  const time = last?.ended ?? last?.started;
  return (
    <span class="runs" title={`${schedule.schedule} (${schedule.timezone})`}>
      {running && `Running on ${running.node} · `}
      <span class={last && last.outcome !== "succeeded" ? "bad" : undefined}>
        {last ? `Last run ${last.outcome.replace("_", " ")} ` : "No run has ended yet"}
        {time && <Ago ms={Date.parse(time)} />}
      </span>
      {overdue ? <span class="bad"> · overdue</span> : <Next time={schedule.next} />}
    </span>
  );
}

export function LastSnapshot({ stack, unattended }: { stack: string; unattended: Unattended }) {
  if (unattended.snapshot_state === "off") return null;
  const snapshot = unattended.snapshots.find((one) => one.project === (stack || CLUSTER_PROJECT));
  if (!snapshot) return <footer class="snapshot">Left out of snapshots</footer>;
  const overdue = unattended.problems.some(
    ({ code, project }) => code === "snapshot_overdue" && project === snapshot.project,
  );
  return (
    <footer class="snapshot">
      <p>
        {snapshot.last_success ? (
          <>
            Last good snapshot <Ago ms={Date.parse(snapshot.last_success)} /> <code>{snapshot.id}</code>
          </>
        ) : (
          "No snapshot yet"
        )}
        {snapshot.left_out.length > 0 && ` · without ${listed(snapshot.left_out)}`}
        {snapshot.failed && <span class="bad"> · the last attempt failed</span>}
        {overdue ? <span class="bad"> · overdue</span> : <Next time={snapshot.next} />}
      </p>
    </footer>
  );
}

function alertStatus({ alert_receivers, problems }: Unattended): Status {
  if (alert_receivers === 0) return NOT_SET_UP;
  if (problems.some(({ code }) => ["alert_undelivered", "host_cannot_alert", "no_curl"].includes(code)))
    return { tone: "warn", word: "failing" };
  return { tone: "good", word: count(alert_receivers, "receiver") };
}

function snapshotStatus({ snapshot_state, snapshots, problems }: Unattended): Status {
  if (snapshot_state === "off") return NOT_SET_UP;
  if (snapshot_state !== "active") return { tone: "warn", word: "paused" };
  if (problems.some(({ code }) => code.startsWith("snapshot"))) return { tone: "warn", word: "failing" };
  return snapshots.every((one) => one.last_success)
    ? { tone: "good", word: "current" }
    : { tone: "busy", word: "planned" };
}

export function Safeguards({ unattended }: { unattended: Unattended }) {
  const rows: [string, Status, string][] = [
    ["Alerts", alertStatus(unattended), "Run `kith alerts add --help` to see how."],
    ["Snapshots", snapshotStatus(unattended), SNAPSHOT_HINT],
  ];
  return (
    <Card
      title="Alerts and snapshots"
      aside={unattended.snapshot_state !== "off" && <a href="#/snapshots">Show snapshots</a>}
    >
      <ul class="rows">
        {rows.map(([name, status, hint]) => (
          <li key={name} class="safeguard">
            <b>{name}</b>
            <Badge status={status} />
            {status === NOT_SET_UP && (
              <small>
                <Sentence text={hint} />
              </small>
            )}
          </li>
        ))}
      </ul>
    </Card>
  );
}
