// The buttons that change the cluster. Each remembers what the user saw when pressing it, and the agent refuses the
// change if that is outdated.

import { useRef, useState } from "preact/hooks";
import { post } from "./api";
import { Confirm } from "./dialog";
import { fresh, usePoll } from "./poll";
import { isGone, takesTasks } from "./status";
import { size, span, taskName, withoutDigest } from "./text";
import type { Host, MoveBegun, MoveProgress, Service, ServiceDetail, State, Task } from "./types";
import { Note, Sentence } from "./widgets";

const MAX_REPLICAS = 10_000;

export function ServiceActions({ service, detail }: { service: Service; detail?: ServiceDetail }) {
  type Action = "scale" | "restart" | "rollback";
  const [open, setOpen] = useState<{ action: Action; seen: Service }>();
  const button = (action: Action, label: string, enabled = true) => (
    <button type="button" disabled={!enabled} onClick={() => setOpen({ action, seen: service })}>
      {label}
    </button>
  );
  const shared = {
    onClose: () => setOpen(undefined),
    run: (form: FormData) =>
      post(`services/${service.id}/${open?.action}`, {
        version: open?.seen.version ?? "",
        replicas: String(form.get("replicas") ?? ""),
      }),
  };
  const job = service.mode.endsWith("job");
  return (
    <div class="actions">
      {service.mode === "replicated" && button("scale", "Scale")}
      {button("restart", job ? "Run again" : "Restart")}
      {button("rollback", "Roll back", service.has_previous)}
      {open?.action === "scale" && (
        <Confirm title={`Scale ${service.name}`} verb="Scale" {...shared}>
          <label>
            Replicas
            <input
              name="replicas"
              type="number"
              min={0}
              max={MAX_REPLICAS}
              required
              defaultValue={open.seen.desired}
              onFocus={(event) => event.currentTarget.select()}
            />
          </label>
          <p class="muted">
            0 stops the service and keeps its volumes. Any other lower number deletes the anonymous volumes of the
            removed replicas.
          </p>
        </Confirm>
      )}
      {open?.action === "restart" && (
        <Confirm
          title={job ? `Run ${service.name} again?` : `Restart ${service.name}?`}
          verb={job ? "Run" : "Restart"}
          {...shared}
        >
          <p>
            {job ? "The job starts a new run." : "Its containers are replaced as in a rolling update."} Named volumes
            and bind mounts are kept.
          </p>
        </Confirm>
      )}
      {open?.action === "rollback" && (
        <Confirm title={`Roll back ${service.name}?`} verb="Roll back" {...shared}>
          <p>The service returns to its previous settings. The data in its volumes is not rolled back.</p>
          {detail?.previous && (
            <p>
              Previous image: <code>{withoutDigest(detail.previous.image)}</code>
              {service.mode === "replicated" && `, replicas: ${detail.previous.replicas}`}
            </p>
          )}
        </Confirm>
      )}
    </div>
  );
}

export function HostActions({ host }: { host: Host }) {
  const [seen, setSeen] = useState<Host>();
  const drains = (seen ?? host).availability === "active";
  const verb = drains ? "Drain" : "Activate";
  const run = () =>
    post(`hosts/${host.id}/availability`, { version: seen?.version ?? "", to: drains ? "drain" : "active" });
  return (
    <div class="actions">
      <button type="button" onClick={() => setSeen(host)}>
        {verb}
      </button>
      {seen && (
        <Confirm title={`${verb} ${host.name}?`} verb={verb} run={run} onClose={() => setSeen(undefined)}>
          {drains ? (
            <>
              <p>Its tasks move to other hosts, and it gets no new ones.</p>
              <p>
                A task that cannot run elsewhere stops until you activate the host again. Move tasks with volumes first,
                so that their data goes with them.
              </p>
            </>
          ) : (
            <p>It runs tasks again.</p>
          )}
        </Confirm>
      )}
    </div>
  );
}

type MoveProps = {
  task: Task;
  service: Service;
  hosts: Host[];
  onBegun: (move: MoveBegun) => void;
  onClose: () => void;
};

export function MoveDialog({ task, service, hosts, onBegun, onClose }: MoveProps) {
  const slot = taskName(task);
  const targets = hosts.filter((host) => takesTasks(host) && host.id !== task.host);
  const run = async (form: FormData) => onBegun(await post<MoveBegun>("move", { slot, to: String(form.get("to")) }));
  const source = hosts.find((host) => host.id === task.host);
  return (
    <Confirm title={`Move ${slot}`} verb="Move" run={run} onClose={onClose}>
      <label>
        To host
        <select name="to" required>
          {targets.map((host) => (
            <option key={host.id} value={host.id}>
              {host.name}
            </option>
          ))}
        </select>
      </label>
      {targets.length === 0 && <Note tone="warn">No other host is up and active.</Note>}
      {service.mounts &&
        (source && !isGone(source) ? (
          <p>
            Its named volumes are copied first, and it stops briefly, together with services that share them. Nothing is
            copied if the service has several replicas and a failover label other than <code>pinned</code>.
          </p>
        ) : (
          <Note tone="warn">
            If the host with its data is down, it starts on the standby copy. Writes that had not been copied are
            missing there.
          </Note>
        ))}
      <p class="muted">
        Anonymous volumes, such as an image's VOLUME, go with a running task that is pinned or the only replica.
        Otherwise they stay behind, unless they have a standby copy.
      </p>
    </Confirm>
  );
}

/** Follows a move until the task runs on its new host. */
export function MoveReport({ move, state }: { move: MoveBegun; state: State }) {
  const host = state.hosts.find((one) => one.name === move.node && !isGone(one));
  const tasks = state.tasks.filter((task) => task.wanted && taskName(task) === move.slot);
  const done = useRef<MoveBegun>();
  if (tasks.length > 0 && tasks.every((task) => task.host === host?.id && task.state === "running"))
    done.current = move;
  const arrived = done.current === move;
  const polled = fresh(usePoll<MoveProgress>(move.data && !arrived ? `moves/${move.slot}` : null, 1000));
  const progress = polled?.move === move.data?.move ? polled : undefined;
  const error = progress?.error || tasks.find((task) => task.host === host?.id)?.error;
  const failed = progress?.state === "ended";

  let text = `Moving ${move.slot} to ${move.node}${move.with ? `, with ${move.with.join(", ")}` : ""}.`;
  if (arrived) text = `${move.slot} has moved to ${move.node}.`;
  else if (failed) text = `${move.slot} was not moved to ${move.node}.`;
  else if (progress?.total_bytes) text += ` Copied ${size(progress.read_bytes ?? 0)} of ${size(progress.total_bytes)}.`;
  if (move.data?.age_ms !== undefined) text += ` The copy there was ${span(move.data.age_ms)} old.`;
  if (move.home && !move.data) text += ` Its volumes and folders stay on ${move.home}.`;
  return (
    <div role="status">
      <Note tone={arrived ? "good" : failed ? "bad" : error ? "warn" : "busy"}>
        {text} {!arrived && error && <Sentence text={error} />}
      </Note>
    </div>
  );
}
