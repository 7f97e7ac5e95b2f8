import { HostActions } from "../actions";
import { fresh, usePoll } from "../poll";
import { hostLink, projectLink, serviceLink } from "../route";
import { fateStatus, hostStatus, isGone, memberStatus, taskStatus } from "../status";
import { count, listed, taskName } from "../text";
import type { Fate, Host, ProtectedHost, State, Stats, Task } from "../types";
import { Badge, Card, Empty, Facts, Icon, Meters, Note, Progress, Sentence, useFirst } from "../widgets";
import { Consumers } from "./consumers";

const USAGE_EVERY_MS = 3000;
const WORST_FIRST: Fate["kind"][] = ["waits", "moves_without_data", "unknown", "moves", "ends"];

type Props = { state: State; guarded: ProtectedHost[] };

/** The projects and the tasks that a host has. */
function Chips({ tasks, host, state, guarded }: Props & { tasks: Task[]; host: Host }) {
  const chips = [
    ...guarded.flatMap(({ name, projects }) =>
      projects
        .filter((project) => project.host === host.name)
        .map((project) => ({
          key: `${name} ${project.name}`,
          name: project.name,
          link: projectLink(name, project.name),
          ...memberStatus(project, state.hosts),
        })),
    ),
    ...tasks.map((task) => ({
      key: task.id,
      name: taskName(task),
      link: serviceLink(task.service),
      ...taskStatus(task, host),
    })),
  ];
  const [shown, more] = useFirst(chips, 60);
  const homes = guarded.filter((one) => one.standbys.includes(host.name)).map((one) => one.home);
  const standby = homes.length > 0 && <p class="muted">Standby for the projects of {listed(homes)}.</p>;
  if (chips.length === 0) return standby || <p class="muted">No tasks.</p>;
  return (
    <>
      <div class="chips">
        {shown.map(({ key, name, link, tone, word }) => (
          <a key={key} class={`chip ${tone}`} href={link} title={word}>
            {tone !== "good" && <Icon name={tone} />}
            {name}
          </a>
        ))}
        {more}
      </div>
      {standby}
    </>
  );
}

export function Hosts({ state, guarded }: Props) {
  const stats = fresh(usePoll<Stats>("stats", USAGE_EVERY_MS));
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
              {!isGone(host) && <Meters usage={stats?.hosts.find((one) => one.id === host.id)} bytes />}
              <Chips state={state} guarded={guarded} host={host} tasks={tasks.get(host.id) ?? []} />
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
      {stats && <Consumers stats={stats} />}
    </>
  );
}

type NamedFate = Fate & { name: string; link: string; noun: "task" | "project" };

/** The forecast has one row for a protected host. It holds for the projects that would follow. */
function namedFates(fates: Fate[], lost: Host, guarded: ProtectedHost[]): NamedFate[] {
  const projects = guarded.flatMap((host) => {
    const whole = fates.find((fate) => fate.service === host.service);
    return host.projects.flatMap((project): NamedFate[] => {
      if (project.host !== lost.name || project.state === "down" || !(whole || project.behind)) return [];
      const follows = !project.behind && (!project.fate || project.fate === "protected");
      const reason = `${project.behind ? "is not protected" : "has no copy that could take over"}, and waits for ${lost.name}`;
      const fate: Fate =
        whole && follows ? whole : { service: host.service, slot: null, kind: "waits", to: "", reason };
      const rests = project.state === "stopped" && fate.kind === "moves" && { reason: "moves, and stays stopped" };
      return [{ ...fate, ...rests, name: project.name, link: projectLink(host.name, project.name), noun: "project" }];
    });
  });
  const tasks = fates
    .filter((fate) => !guarded.some((host) => host.service === fate.service))
    .map((fate): NamedFate => ({ ...fate, name: taskName(fate), link: serviceLink(fate.service), noun: "task" }));
  return [...projects, ...tasks].sort((a, b) => WORST_FIRST.indexOf(a.kind) - WORST_FIRST.indexOf(b.kind));
}

function LossSummary({ fates }: { fates: NamedFate[] }) {
  const names = (kind: Fate["kind"]) => fates.filter((fate) => fate.kind === kind).map((fate) => fate.name);
  const [waiting, emptied] = [names("waits"), names("moves_without_data")];
  const moving = ["project", "task"].flatMap((noun) => {
    const number = fates.filter((fate) => fate.kind === "moves" && fate.noun === noun).length;
    return number ? count(number, noun) : [];
  });
  const unsure = names("unknown");
  const sentences = [
    waiting.length > 0 && `${listed(waiting, 5)} would stay down.`,
    emptied.length > 0 && `${listed(emptied, 5)} would start without data.`,
    unsure.length > 0 && `${listed(unsure, 5)} may not start.`,
    moving.length > 0 && `${moving.join(" and ")} would move.`,
  ].filter(Boolean);
  return (
    <Note tone={waiting.length ? "bad" : emptied.length || unsure.length ? "warn" : "good"}>
      {sentences.join(" ") || "Nothing would have to move."}
    </Note>
  );
}

function WhatIf({ host, state, guarded }: Props & { host: Host }) {
  const polled = usePoll<Fate[]>(`hosts/${host.id}/loss`, 2000);
  const known = polled.data && (!state.protects || guarded.length > 0);
  const fates = known ? namedFates(polled.data ?? [], host, guarded) : [];
  return (
    <Card title={`What if ${host.name} dies?`}>
      <Progress of={polled} />
      {known && <LossSummary fates={fates} />}
      <ul class="rows">
        {fates.map((fate) => (
          <li key={fate.link + fate.name} class="fate">
            <Badge status={fateStatus(fate)} />
            <p>
              <a href={fate.link}>{fate.name}</a> <Sentence text={fate.reason} />
            </p>
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function HostPage({ state, host, guarded }: Props & { host: Host }) {
  const stats = fresh(usePoll<Stats>("stats", USAGE_EVERY_MS));
  return (
    <>
      <div class="title">
        <h1>{host.name}</h1>
        <Badge status={hostStatus(host)} />
        <HostActions host={host} hosts={state.hosts} guarded={guarded} />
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
          <WhatIf host={host} state={state} guarded={guarded} />
          <Card title="Load and tasks">
            <div class="body">
              <Meters usage={stats?.hosts.find((one) => one.id === host.id)} bytes />
              <Chips
                state={state}
                guarded={guarded}
                host={host}
                tasks={state.tasks.filter((task) => task.host === host.id)}
              />
            </div>
          </Card>
        </div>
      )}
      {stats && !isGone(host) && <Consumers stats={stats} host={host.id} />}
    </>
  );
}
