import { fresh, type Polled, usePoll } from "../poll";
import { hostLink, serviceLink, useFilter } from "../route";
import {
  hostStatus,
  isGone,
  isSilent,
  memberProtection,
  memberStatus,
  protectionStatus,
  serviceStatus,
  worstFirst,
} from "../status";
import { count, listed, sentence, shortName, withoutDigest } from "../text";
import type { Host, Project, ProtectedHost, Risk, Risks, Service, State, Stats, Writer } from "../types";
import { tallies, UNKNOWN, verdict } from "../verdict";
import { Badge, Card, contains, Empty, EventList, Icon, Meters, Note, Rollout, Search, Sentence } from "../widgets";
import { Causes } from "./causes";
import { ProjectHeader, Protection, useProjects } from "./project";
import { HostCard } from "./protected_host";
import { LastSnapshot, Runs, Safeguards } from "./unattended";
import { Updates } from "./updates";

const SEARCH_FROM = 12;
const RISK_WORDS = { no: "no automatic failover", loses_data: "fails over without data", unknown: "may not fail over" };

/** `hosted`: a row for each protected host, and for each of its projects. `projects`: the others. */
type Known = { state: State; guarded?: ProtectedHost[]; projects: Project[]; hosted: Project[]; risks: Risks };
type VerdictProps = Known & { writers: Writer[]; stale: boolean };

function Verdict({ state, guarded, projects, hosted, risks, writers, stale }: VerdictProps) {
  const { tone, word } = stale ? UNKNOWN : verdict(state, guarded, projects, writers, hosted);
  const members = state.hosts.filter((host) => host.state !== "left");
  const owned = (guarded ?? []).flatMap((host) => host.projects.map((project) => ({ host, project })));
  const behind = owned.filter(({ project }) => project.behind).length;
  const all = [
    ...projects.filter((project) => !project.stateless).map((project) => protectionStatus(project, state.hosts)),
    ...owned
      .filter(({ project }) => !project.behind && project.state !== "stopped")
      .map(({ project, host }) => memberProtection(project, host, state.hosts)),
  ];
  const safe = all.filter((status) => status.word === "protected").length;
  const unsure = Object.values(risks).filter((risk) => risk.survival === "unknown").length;
  const fragile = Object.values(risks).filter((risk) => risk.survival !== "degraded").length - unsure;
  const details = [
    `${members.filter((host) => !isSilent(host)).length} of ${count(members.length, "host")} up`,
    ...tallies(state, guarded ?? []),
    safe > 0 && `${count(safe, "project")} protected`,
    behind > 0 && `${count(behind, "project")} not protected`,
    fragile > 0 && `${count(fragile, "service")} would not survive the loss of a host`,
    unsure > 0 && `${count(unsure, "service")} may not survive the loss of a host`,
  ];
  // No line ends with a number.
  const facts = details.filter(Boolean).join(" · ").replace(/(\d) /g, "$1\u00a0");
  return (
    <div class={`verdict ${tone}`} role="status">
      <Icon name={tone} />
      <div>
        <h1>{word}</h1>
        <p>{stale ? "The lists below show the last known state." : facts}</p>
      </div>
    </div>
  );
}

function ServiceRow({ service, state, risk }: { service: Service; state: State; risk?: Risk }) {
  const schedule = state.unattended.schedules.find((one) => one.service === service.name);
  const published = service.ports.filter((port) => port.published).map((port) => `${port.published}`);
  const job = service.mode.endsWith("job");
  return (
    <li class="service">
      <Badge status={serviceStatus(service, state.hosts)} />
      <div class="name">
        <a href={serviceLink(service.name)}>{shortName(service)}</a>
        <small>
          {[withoutDigest(service.image), published.length > 0 && `port ${listed([...new Set(published)])}`]
            .filter(Boolean)
            .join(" · ")}
        </small>
      </div>
      <div class="where">
        {listed(service.hosts)}
        {risk && risk.survival !== "degraded" && (
          <small class="risk" title={risk.reason}>
            {RISK_WORDS[risk.survival]}
          </small>
        )}
      </div>
      <b class="replicas" title={job ? "Completed" : "Running replicas"}>
        {service.state !== "scheduled" &&
          (job ? `${service.completed}/${service.total}` : `${service.running}/${service.desired}`)}
      </b>
      {["down", "degraded"].includes(service.state) && service.reason && (
        <p class="detail">
          <Sentence text={sentence(service.reason)} />
        </p>
      )}
      <Rollout service={service} />
      {schedule && <Runs schedule={schedule} />}
    </li>
  );
}

type StackProps = {
  title: string;
  services: Service[];
  project?: Project;
  state: State;
  risks: Risks;
  forecast?: Risks;
};

function Stack({ title, services, project, state, risks, forecast }: StackProps) {
  const guarded = project && project.protection !== "off";
  return (
    <Card title={title} aside={project && <ProjectHeader project={project} state={state} forecast={forecast} />}>
      {guarded && <Protection project={project} state={state} />}
      <ul class="rows">
        {worstFirst(services, (service) => [service.state]).map((service) => (
          <ServiceRow key={service.id} service={service} state={state} risk={risks[service.id]} />
        ))}
      </ul>
      <LastSnapshot stack={services[0]?.stack ?? ""} unattended={state.unattended} />
      {project && !guarded && !project.stateless && services.some((service) => risks[service.id]) && (
        <footer>
          <p class="muted">
            <Sentence text="Run `kith protect` in its folder to make it survive the loss of a host." />
          </p>
        </footer>
      )}
    </Card>
  );
}

function Stacks({ state, guarded = [], projects, hosted, risks, forecast }: Known & { forecast?: Risks }) {
  const { services } = state;
  const [wanted, setWanted] = useFilter();
  const stacks = new Map<string, Service[]>();
  for (const service of services) {
    if (!contains(`${service.name} ${service.stack} ${service.image}`, wanted)) continue;
    stacks.set(service.stack, [...(stacks.get(service.stack) ?? []), service]);
  }
  const names = [...stacks.keys()].sort((a, b) => Number(!a) - Number(!b) || a.localeCompare(b));
  const cards = [
    ...guarded.map((host) => ({
      states: host.projects.map((project) => memberStatus(project, state.hosts).word),
      card: <HostCard key={`host ${host.name}`} host={host} projects={hosted} state={state} />,
    })),
    ...names.map((name) => ({
      states: (stacks.get(name) ?? []).map((service) => service.state),
      card: (
        <Stack
          key={`stack ${name}`}
          title={name || (names.length > 1 ? "Other services" : "Services")}
          services={stacks.get(name) ?? []}
          project={projects.find((project) => project.name === name)}
          state={state}
          risks={risks}
          forecast={forecast}
        />
      ),
    })),
  ];
  return (
    <div class="column">
      {(services.length >= SEARCH_FROM || wanted) && (
        <Search label="Find a service" value={wanted} onChange={setWanted} />
      )}
      {worstFirst(cards, ({ states }) => states).map(({ card }) => card)}
      {names.length === 0 && (wanted || !state.protects) && (
        <Card title="Services">
          <Empty>
            <Sentence
              text={
                wanted
                  ? "No service matches."
                  : "Run `kith protect --all` on a Docker host, or `kith deploy` in the folder of a Compose file."
              }
            />
          </Empty>
        </Card>
      )}
    </div>
  );
}

function HostSummary({ hosts }: { hosts: Host[] }) {
  const stats = fresh(usePoll<Stats>("stats", 5000));
  const well = (host: Host) => Number(["good", "idle"].includes(hostStatus(host).tone));
  const shown = [...hosts].sort((a, b) => well(a) - well(b)).slice(0, 6);
  return (
    <Card title="Hosts" aside={<a href="#/hosts">Show all</a>}>
      <ul class="rows">
        {shown.map((host) => (
          <li key={host.id} class="host-summary">
            <a href={hostLink(host.id)}>{host.name}</a>
            <Badge status={hostStatus(host)} />
            {!isGone(host) && <Meters usage={stats?.hosts.find((one) => one.id === host.id)} />}
          </li>
        ))}
      </ul>
    </Card>
  );
}

function writerNote({ fault, text }: Writer) {
  return (
    <Note key={text} tone={fault ? "bad" : "idle"}>
      <Sentence text={text} />
    </Note>
  );
}

type Props = { state: State; guarded: Polled<ProtectedHost[]>; stale: boolean };

export function Overview({ state, guarded: polled, stale }: Props) {
  const survival = usePoll<Risks>("survival", 5000);
  const answer = useProjects(state);
  const writers = usePoll<{ writers: Writer[] }>("writers", 15_000).data?.writers ?? [];
  // Without these the headline could be wrongly green, and the rows would move under the pointer.
  if (!stale && [answer, survival, polled].some((one) => !one.data && !one.failure)) return <Empty>Loading…</Empty>;
  const projects: Project[] = [];
  const hosted: Project[] = [];
  for (const project of (stale ? answer.data : fresh(answer)) ?? [])
    if (project.unit) hosted.push(project);
    else if (project.services.length > 0) projects.push(project);
  const guarded = stale ? polled.data : fresh(polled);
  const failure = polled.failure ?? answer.failure;
  // A protected project's card speaks for its services.
  const covered = new Set([...projects, ...hosted].filter((row) => row.protection !== "off").map((row) => row.name));
  // Risks are older than the state, and say nothing about a service that has gone down since.
  const risks: Risks = {};
  for (const { id, running, stack } of state.services)
    if (running > 0 && survival.data?.[id] && !covered.has(stack)) risks[id] = survival.data[id];
  const known = { state, guarded, projects, hosted, risks };
  return (
    <>
      <Verdict {...known} writers={writers} stale={stale} />
      {writers.filter(({ fault }) => fault).map(writerNote)}
      <Causes state={state} guarded={guarded ?? []} projects={projects} hosted={hosted} />
      {writers.filter(({ fault }) => !fault).map(writerNote)}
      {failure && !stale && <Note tone="warn">The protection of projects is unknown. {failure.message}</Note>}
      <div class="split">
        <Stacks {...known} forecast={fresh(survival)} />
        <div class="column">
          <HostSummary hosts={state.hosts} />
          <Safeguards unattended={state.unattended} />
          <Updates />
          <Card title="Latest events" aside={<a href="#/events">Show all</a>}>
            <div class="brief">
              <EventList events={state.events} />
            </div>
          </Card>
        </div>
      </div>
    </>
  );
}
