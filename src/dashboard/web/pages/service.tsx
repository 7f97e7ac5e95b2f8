import { useState } from "preact/hooks";
import { MoveDialog, MoveReport, ServiceActions, useMove } from "../actions";
import { usePoll } from "../poll";
import { hostLink, serviceLink } from "../route";
import { serviceStatus, taskStatus } from "../status";
import { clock, taskName, withoutDigest } from "../text";
import type { Host, Risks, Service, ServiceDetail, State, Task } from "../types";
import { Badge, Card, Empty, Facts, Note, Progress, Rollout, Sentence, useFirst } from "../widgets";
import { Logs } from "./logs";
import { Runs } from "./unattended";

const TABS = { "": "Tasks", logs: "Logs", spec: "Spec" };

function TaskList({ tasks, hosts, onMove }: { tasks: Task[]; hosts: Host[]; onMove?: (task: Task) => void }) {
  const [shown, more] = useFirst(tasks, 100);
  if (tasks.length === 0) return <Empty>No tasks.</Empty>;
  return (
    <>
      <ul class="rows">
        {shown.map((task) => {
          const host = hosts.find((one) => one.id === task.host);
          return (
            <li key={task.id} class="task">
              <Badge status={taskStatus(task, host)} />
              <div class="name">
                <b>{taskName(task)}</b>
                <small>since {clock(task.since)}</small>
              </div>
              <div class="where">{host && <a href={hostLink(host.id)}>{host.name}</a>}</div>
              {onMove && task.wanted && (
                <button type="button" aria-label={`Move ${taskName(task)}`} onClick={() => onMove(task)}>
                  Move
                </button>
              )}
              {task.error && (
                <p class="detail">
                  <Sentence text={task.error} />
                </p>
              )}
            </li>
          );
        })}
      </ul>
      {more}
    </>
  );
}

function Tasks({ state, service, history }: { state: State; service: Service; history: Task[] }) {
  const [moving, setMoving] = useState<Task>();
  const [move, setMove] = useMove(service);
  const current = state.tasks.filter((task) => task.service === service.name);
  const ids = new Set(current.map((task) => task.id));
  const earlier = history
    .filter((task) => !ids.has(task.id) && task.state !== "pending")
    .sort((a, b) => b.since - a.since);
  return (
    <>
      {move && <MoveReport move={move} state={state} onChange={setMove} />}
      <Card title="Current tasks">
        <TaskList tasks={current} hosts={state.hosts} onMove={service.mode === "replicated" ? setMoving : undefined} />
      </Card>
      {earlier.length > 0 && (
        <Card title="Earlier tasks">
          <TaskList tasks={earlier} hosts={state.hosts} />
        </Card>
      )}
      {moving && (
        <MoveDialog
          task={moving}
          service={service}
          hosts={state.hosts}
          onBegun={setMove}
          onClose={() => setMoving(undefined)}
        />
      )}
    </>
  );
}

function logSources(tasks: Task[], hosts: Host[]): Map<string, string> {
  const source = (task: Task) => {
    const host = hosts.find((one) => one.id === task.host)?.name ?? "";
    return task.slot === null ? host : `${task.slot}@${host}`;
  };
  return new Map(tasks.map((task) => [task.id, source(task)]));
}

export function ServicePage({ state, service, tab }: { state: State; service: Service; tab: string }) {
  const detail = usePoll<ServiceDetail>(`services/${service.id}`, 2000);
  const risk = usePoll<Risks>("survival", 5000).data?.[service.id];
  const status = serviceStatus(service, state.hosts);
  const schedule = state.unattended.schedules.find((one) => one.service === service.name);
  return (
    <>
      <div class="title">
        <h1>{service.name}</h1>
        <Badge status={status} />
        <ServiceActions service={service} detail={detail.data} />
      </div>
      {service.reason && service.state !== "updating" && (
        <Note tone={status.tone}>
          <Sentence text={service.reason} />
        </Note>
      )}
      <Rollout service={service} />
      <Facts
        facts={[
          ["Image", withoutDigest(service.image)],
          service.mode.endsWith("job")
            ? ["Completed", `${service.completed} of ${service.total}`]
            : [
                "Running",
                `${service.running} of ${service.desired}${service.mode === "global" ? ", one per host" : ""}`,
              ],
          [
            "Ports",
            service.ports.map((port) => `${port.published || "any"} → ${port.target}/${port.protocol}`).join(", "),
          ],
          ["Schedule", schedule && `${schedule.schedule} (${schedule.timezone})`],
          ["Runs", schedule && <Runs key="runs" schedule={schedule} />],
          ["Stack", service.stack],
          ["Last update", service.rollout?.message],
        ]}
      />
      {risk && service.running > 0 && (
        <Note tone="idle">
          <Sentence text={risk.reason} />
        </Note>
      )}
      <nav class="tabs" aria-label="Service">
        {Object.entries(TABS).map(([key, label]) => (
          <a key={key} href={serviceLink(service.name, key)} aria-current={key === tab ? "page" : undefined}>
            {label}
          </a>
        ))}
      </nav>
      {tab === "logs" ? (
        <Logs
          title="Logs"
          path={`services/${service.id}/logs`}
          sources={logSources(detail.data?.tasks ?? [], state.hosts)}
        />
      ) : tab === "spec" ? (
        <Card title="Spec">
          <Progress of={detail} />
          <pre class="spec">{detail.data?.spec}</pre>
        </Card>
      ) : (
        <Tasks state={state} service={service} history={detail.data?.tasks ?? []} />
      )}
    </>
  );
}
