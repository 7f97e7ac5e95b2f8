// The buttons that change the cluster. Each remembers what the user saw when pressing it, and the agent refuses the
// change if that is outdated. The dialog then shows the new state.

import { useEffect, useRef, useState } from "preact/hooks";
import { post, Refusal } from "./api";
import { Confirm } from "./dialog";
import { fresh, usePoll } from "./poll";
import { isGone, isWell, takesTasks } from "./status";
import { count, size, span, taskName, withoutDigest } from "./text";
import type {
  Host,
  MoveBegun,
  MovePreview,
  MoveProgress,
  ProtectedHost,
  Service,
  ServiceDetail,
  State,
  Task,
} from "./types";
import { Note, Progress, Sentence } from "./widgets";

const MAX_REPLICAS = 10_000;
const MOVE_SHOWN_MS = 3_600_000;

/** For one dialog. `news` is the state that has replaced the one which the agent has refused. */
function useVersioned<T extends { version: string }>(current: T) {
  const seen = useRef(current);
  const first = useRef(current);
  const [refused, setRefused] = useState("");
  if (seen.current.version === refused) seen.current = current;
  const send = (path: string, parameters: Record<string, string>) => {
    const { version } = seen.current;
    return post(path, { ...parameters, version }).catch((error) => {
      if (error instanceof Refusal && error.status === 409) setRefused(version);
      throw error;
    });
  };
  return { first: first.current, news: seen.current.version !== first.current.version && seen.current, send };
}

type ServiceAction = "scale" | "restart" | "rollback";
type ServiceProps = { service: Service; detail?: ServiceDetail };

export function ServiceActions({ service, detail }: ServiceProps) {
  const [open, setOpen] = useState<ServiceAction>();
  const button = (action: ServiceAction, label: string, enabled = true) => (
    <button type="button" disabled={!enabled} onClick={() => setOpen(action)}>
      {label}
    </button>
  );
  return (
    <div class="actions">
      {service.mode === "replicated" && button("scale", "Scale")}
      {button("restart", service.mode.endsWith("job") ? "Run again" : "Restart")}
      {button("rollback", "Roll back", service.has_previous)}
      {open && <ServiceDialog action={open} service={service} detail={detail} onClose={() => setOpen(undefined)} />}
    </div>
  );
}

function ServiceDialog({
  action,
  service,
  detail,
  onClose,
}: ServiceProps & { action: ServiceAction; onClose: () => void }) {
  const { first, news, send } = useVersioned(service);
  const shared = {
    onClose,
    run: (form: FormData) => send(`services/${service.id}/${action}`, { replicas: String(form.get("replicas") ?? "") }),
    news: news && `It now has ${count(news.desired, "replica")} of ${withoutDigest(news.image)}.`,
  };
  const job = service.mode.endsWith("job");
  return (
    <>
      {action === "scale" && (
        <Confirm title={`Scale ${service.name}`} verb="Scale" {...shared}>
          <label>
            Replicas
            <input
              name="replicas"
              type="number"
              min={0}
              max={MAX_REPLICAS}
              required
              defaultValue={first.desired}
              onFocus={(event) => event.currentTarget.select()}
            />
          </label>
          <p class="muted">
            0 stops the service and keeps its volumes. Any other lower number deletes the anonymous volumes of the
            removed replicas.
          </p>
        </Confirm>
      )}
      {action === "restart" && (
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
      {action === "rollback" && (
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
    </>
  );
}

/** What a move of a protected host to `to` would leave behind or discard. */
export function useMovePreview(host: ProtectedHost, to?: string) {
  return usePoll<MovePreview>(to ? `protected/${host.name}/move?${new URLSearchParams({ to })}` : null, 2000);
}

/** A drain hands a protected host's projects to a standby, and leaves those that a move would. */
function DrainedProjects({ guarded, hosts }: { guarded: ProtectedHost; hosts: Host[] }) {
  const standby = guarded.standbys.find((name) => hosts.some((host) => host.name === name && takesTasks(host)));
  const polled = useMovePreview(guarded, standby);
  const names = guarded.projects.filter((one) => !one.behind && one.state !== "stopped").map((one) => one.name);
  const subject = `The projects of ${guarded.home} (${names.join(", ") || "all stopped"})`;
  if (!standby) return <Note tone="bad">{subject} have no standby that is up and active, so they cannot move.</Note>;
  return (
    <>
      <Note tone="warn">
        {subject} move to {standby} with all of their writes. <b>They restart.</b>
      </Note>
      <Progress of={polled} />
      {fresh(polled)?.warnings.map((text) => (
        <Note key={text} tone="warn">
          <Sentence text={text} />
        </Note>
      ))}
    </>
  );
}

type HostProps = { host: Host; hosts: Host[]; guarded: ProtectedHost[] };
const verbFor = (host: Host) => (host.availability === "active" ? "Drain" : "Activate");

function HostDialog({ host, hosts, guarded, onClose }: HostProps & { onClose: () => void }) {
  const { first, news, send } = useVersioned(host);
  const verb = verbFor(first);
  return (
    <Confirm
      title={`${verb} ${host.name}?`}
      verb={verb}
      news={news && `Its availability is now ${news.availability}. Its labels: ${news.labels.join(", ") || "none"}.`}
      run={() => send(`hosts/${host.id}/availability`, { to: verb === "Drain" ? "drain" : "active" })}
      onClose={onClose}
    >
      {verb === "Drain" ? (
        <>
          {guarded
            .filter((one) => one.runs_on === host.name && isWell(host.name, hosts))
            .map((one) => (
              <DrainedProjects key={one.name} guarded={one} hosts={hosts} />
            ))}
          <p>Its tasks restart on other hosts, and it gets no new ones.</p>
          <p>
            A task that cannot run elsewhere stops until you activate the host again. Move tasks with volumes first, so
            that their data goes with them.
          </p>
        </>
      ) : (
        <p>It runs tasks again.</p>
      )}
    </Confirm>
  );
}

export function HostActions(props: HostProps) {
  const [open, setOpen] = useState(false);
  return (
    <div class="actions">
      <button type="button" onClick={() => setOpen(true)}>
        {verbFor(props.host)}
      </button>
      {open && <HostDialog {...props} onClose={() => setOpen(false)} />}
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

/** `arrived`: the task has run on its new host. */
type WatchedMove = MoveBegun & { began: number; arrived?: boolean };

/** The last move of a service that this tab has begun or seen. It outlasts a reload, for an hour. */
export function useMove(service: Service): [WatchedMove | undefined, (move: MoveBegun) => void] {
  const key = `kith-move-${service.id}`;
  const [move, setMove] = useState<WatchedMove | undefined>(() => {
    const stored: WatchedMove | null = JSON.parse(sessionStorage.getItem(key) ?? "null");
    return stored && Date.now() - stored.began < MOVE_SHOWN_MS ? stored : undefined;
  });
  const watch = (next: MoveBegun) => {
    const watched = { began: Date.now(), ...next };
    sessionStorage.setItem(key, JSON.stringify(watched));
    setMove(watched);
  };
  // Data that is on its way shows, whoever has sent it.
  const slot = `${service.name}.1`;
  const last = fresh(usePoll<MoveProgress>(service.mounts && service.desired === 1 ? `moves/${slot}` : null, 2000));
  const open = last?.state && last.state !== "done" && last.state !== "ended";
  useEffect(() => {
    if (last && open && last.move > (move?.data?.move ?? 0))
      watch({ slot, node: last.node ?? "", data: { move: last.move } });
  });
  return [move, watch];
}

type ReportProps = { move: WatchedMove; state: State; onChange: (move: WatchedMove) => void };

/** Follows a move until the task runs on its new host. */
export function MoveReport({ move, state, onChange }: ReportProps) {
  const host = state.hosts.find((one) => one.name === move.node && !isGone(one));
  const tasks = state.tasks.filter((task) => task.wanted && taskName(task) === move.slot);
  const runsThere = tasks.length > 0 && tasks.every((task) => task.host === host?.id && task.state === "running");
  const arrived = move.arrived || runsThere;
  useEffect(() => {
    if (arrived && !move.arrived) onChange({ ...move, arrived });
  });
  const polled = fresh(usePoll<MoveProgress>(move.data && !arrived ? `moves/${move.slot}` : null, 1000));
  const progress = polled?.move === move.data?.move ? polled : undefined;
  const error = progress?.error || tasks.find((task) => task.host === host?.id)?.error;
  // A later move takes the place of this one.
  const failed = progress?.state === "ended" || (!!polled && !!move.data && polled.move > move.data.move);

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
