import { HostActions } from "../actions";
import { fresh, usePoll } from "../poll";
import { hostLink, serviceLink } from "../route";
import { fateStatus, hostStatus, isGone, taskStatus } from "../status";
import { count, listed, taskName } from "../text";
import type { Fate, Host, State, Task, Usage } from "../types";
import { Badge, Card, Empty, Facts, Icon, Meters, Note, Progress, Sentence, useFirst } from "../widgets";

const USAGE_EVERY_MS = 3000;
const WORST_FIRST: Fate["kind"][] = ["waits", "moves_without_data", "unknown", "moves", "ends"];

function TaskChips({ tasks, host }: { tasks: Task[]; host: Host }) {
  const [shown, more] = useFirst(tasks, 60);
  if (tasks.length === 0) return <p class="muted">No tasks.</p>;
  return (
    <div class="chips">
      {shown.map((task) => {
        const { tone, word } = taskStatus(task, host);
        return (
          <a key={task.id} class={`chip ${tone}`} href={serviceLink(task.service)} title={word}>
            {tone !== "good" && <Icon name={tone} />}
            {taskName(task)}
          </a>
        );
      })}
      {more}
    </div>
  );
}

export function Hosts({ state }: { state: State }) {
  const usage = fresh(usePoll<Usage>("usage", USAGE_EVERY_MS));
  const tasks = new Map(state.hosts.map((host) => [host.id, [] as Task[]]));
  for (const task of state.tasks) tasks.get(task.host)?.push(task);
  return (
    <>
      <div class="title">
        <h1>Hosts</h1>
      </div>
      <div class="grid">
        {state.hosts.map((host) => (
          <Card
            key={host.id}
            title={<a href={hostLink(host.id)}>{host.name}</a>}
            aside={<Badge status={hostStatus(host)} />}
          >
            <div class="body">
              {!isGone(host) && <Meters usage={usage?.[host.id]} bytes />}
              <TaskChips host={host} tasks={tasks.get(host.id) ?? []} />
              {host.path && (
                <p class="muted">
                  From {state.self}: {host.path}
                </p>
              )}
            </div>
            <footer>
              <span class="muted">{host.address}</span>
              {!isGone(host) && <a href={hostLink(host.id)}>What if it dies?</a>}
            </footer>
          </Card>
        ))}
      </div>
    </>
  );
}

function LossSummary({ fates }: { fates: Fate[] }) {
  const names = (kind: Fate["kind"]) => fates.filter((fate) => fate.kind === kind).map(taskName);
  const [waiting, emptied, moving] = [names("waits"), names("moves_without_data"), names("moves")];
  const unsure = names("unknown");
  const sentences = [
    waiting.length > 0 && `${listed(waiting, 5)} would stay down.`,
    emptied.length > 0 && `${listed(emptied, 5)} would start without data.`,
    unsure.length > 0 && `${listed(unsure, 5)} may not start.`,
    moving.length > 0 && `${count(moving.length, "task")} would move.`,
  ].filter(Boolean);
  return (
    <Note tone={waiting.length ? "bad" : emptied.length || unsure.length ? "warn" : "good"}>
      {sentences.join(" ") || "No task would have to move."}
    </Note>
  );
}

function WhatIf({ host }: { host: Host }) {
  const polled = usePoll<Fate[]>(`hosts/${host.id}/loss`, 2000);
  const fates = [...(polled.data ?? [])].sort((a, b) => WORST_FIRST.indexOf(a.kind) - WORST_FIRST.indexOf(b.kind));
  return (
    <Card title={`What if ${host.name} dies?`}>
      <Progress of={polled} />
      {polled.data && <LossSummary fates={fates} />}
      <ul class="rows">
        {fates.map((fate) => (
          <li key={taskName(fate)} class="fate">
            <Badge status={fateStatus(fate)} />
            <p>
              <a href={serviceLink(fate.service)}>{taskName(fate)}</a> <Sentence text={fate.reason} />
            </p>
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function HostPage({ state, host }: { state: State; host: Host }) {
  const usage = fresh(usePoll<Usage>("usage", USAGE_EVERY_MS));
  return (
    <>
      <div class="title">
        <h1>{host.name}</h1>
        <Badge status={hostStatus(host)} />
        <HostActions host={host} />
      </div>
      {host.state === "engine down" && <Note tone="bad">Docker does not answer. {host.docker_error}</Note>}
      <Facts
        facts={[
          ["Address", host.address],
          [`Path from ${state.self}`, host.path],
          ["Processor", host.cpus > 0 && `${count(host.cpus, "core")}, ${host.architecture}`],
          ["Docker", host.docker],
          ["kith", host.kith],
          ["Labels", host.labels.join("\n")],
        ]}
      />
      {isGone(host) ? (
        <Card title="Tasks">
          <Empty>
            <Sentence text={`This host is not running. If it is gone for good, run \`kith node rm ${host.name}\`.`} />
          </Empty>
        </Card>
      ) : (
        <div class="split">
          <WhatIf host={host} />
          <Card title="Load and tasks">
            <div class="body">
              <Meters usage={usage?.[host.id]} bytes />
              <TaskChips host={host} tasks={state.tasks.filter((task) => task.host === host.id)} />
            </div>
          </Card>
        </div>
      )}
    </>
  );
}
