import { useState } from "preact/hooks";
import { fresh, usePoll } from "../poll";
import { hostLink, serviceLink } from "../route";
import { hostStatus, isGone, needsAttention, type Status, serviceStatus, verdict } from "../status";
import { count, listed, withoutDigest } from "../text";
import type { Host, Risk, Risks, Service, State, Usage } from "../types";
import {
  Badge,
  Card,
  contains,
  Empty,
  EventList,
  Icon,
  Meters,
  Note,
  Rollout,
  Search,
  Sentence,
  useFirst,
} from "../widgets";

const SEARCH_FROM = 12;
const UNKNOWN: Status = { tone: "idle", word: "Status unknown" };
const RISK_WORDS = { no: "no automatic failover", loses_data: "fails over without data", unknown: "may not fail over" };

function Verdict({ state, risks, stale }: { state: State; risks: Risks; stale: boolean }) {
  const { tone, word } = stale ? UNKNOWN : verdict(state);
  const members = state.hosts.filter((host) => host.state !== "left");
  const failed = members.filter((host) => hostStatus(host).tone === "bad").map((host) => host.name);
  const unsure = Object.values(risks).filter((risk) => risk.survival === "unknown").length;
  const fragile = Object.values(risks).filter((risk) => risk.survival !== "degraded").length - unsure;
  const stopped = state.services.filter((service) => service.state === "stopped").length;
  const details = [
    `${members.length - failed.length} of ${count(members.length, "host")} up${failed.length ? ` (down: ${listed(failed)})` : ""}`,
    stopped > 0 && `${count(stopped, "service")} stopped`,
    fragile > 0 && `${count(fragile, "service")} would not survive the loss of a host`,
    unsure > 0 && `${count(unsure, "service")} may not survive the loss of a host`,
  ];
  return (
    <div class={`verdict ${tone}`} role="status">
      <Icon name={tone} />
      <div>
        <h1>{word}</h1>
        <p>{stale ? "The lists below show the last known state." : details.filter(Boolean).join(" · ")}</p>
      </div>
    </div>
  );
}

function Problems({ state }: { state: State }) {
  const [services, more] = useFirst(state.services.filter(needsAttention), 5);
  return (
    <>
      {services.map((service) => (
        <Note key={service.id} tone={serviceStatus(service).tone}>
          <a href={serviceLink(service.name)}>{service.name}</a> is {service.state}. <Sentence text={service.reason} />
        </Note>
      ))}
      {more}
      {state.warnings.map((warning) => (
        <Note key={warning} tone="warn">
          <b>{state.self}:</b> <Sentence text={warning} />
        </Note>
      ))}
    </>
  );
}

function ServiceRow({ service, risk }: { service: Service; risk?: Risk }) {
  const prefix = `${service.stack}_`;
  const published = service.ports.filter((port) => port.published).map((port) => `${port.published}`);
  const job = service.mode.endsWith("job");
  return (
    <li class="service">
      <Badge status={serviceStatus(service)} />
      <div class="name">
        <a href={serviceLink(service.name)}>
          {service.name.startsWith(prefix) ? service.name.slice(prefix.length) : service.name}
        </a>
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
        {job ? `${service.completed}/${service.total}` : `${service.running}/${service.desired}`}
      </b>
      <Rollout service={service} />
    </li>
  );
}

function Stacks({ services, risks }: { services: Service[]; risks: Risks }) {
  const [wanted, setWanted] = useState("");
  const stacks = new Map<string, Service[]>();
  for (const service of services) {
    if (!contains(`${service.name} ${service.stack} ${service.image}`, wanted)) continue;
    stacks.set(service.stack, [...(stacks.get(service.stack) ?? []), service]);
  }
  const names = [...stacks.keys()].sort((a, b) => Number(!a) - Number(!b) || a.localeCompare(b));
  return (
    <div class="column">
      {(services.length >= SEARCH_FROM || wanted) && (
        <Search label="Find a service" value={wanted} onChange={setWanted} />
      )}
      {names.map((name) => (
        <Card key={name} title={name || (names.length > 1 ? "Other services" : "Services")}>
          <ul class="rows">
            {stacks.get(name)?.map((service) => (
              <ServiceRow key={service.id} service={service} risk={risks[service.id]} />
            ))}
          </ul>
        </Card>
      ))}
      {names.length === 0 && (
        <Card title="Services">
          <Empty>
            <Sentence text={wanted ? "No service matches." : "Run `kith deploy` in the folder of a Compose file."} />
          </Empty>
        </Card>
      )}
    </div>
  );
}

function HostSummary({ hosts }: { hosts: Host[] }) {
  const usage = fresh(usePoll<Usage>("usage", 5000));
  const well = (host: Host) => Number(["good", "idle"].includes(hostStatus(host).tone));
  const shown = [...hosts].sort((a, b) => well(a) - well(b)).slice(0, 6);
  return (
    <Card title="Hosts" aside={<a href="#/hosts">Show all</a>}>
      <ul class="rows">
        {shown.map((host) => (
          <li key={host.id} class="host-summary">
            <a href={hostLink(host.id)}>{host.name}</a>
            <Badge status={hostStatus(host)} />
            {!isGone(host) && <Meters usage={usage?.[host.id]} />}
          </li>
        ))}
      </ul>
    </Card>
  );
}

export function Overview({ state, stale }: { state: State; stale: boolean }) {
  const polled = usePoll<Risks>("survival", 5000).data;
  // They are older than the state, and say nothing about a service that has gone down since.
  const risks: Risks = {};
  for (const { id, running } of state.services) if (running > 0 && polled?.[id]) risks[id] = polled[id];
  return (
    <>
      <Verdict state={state} risks={risks} stale={stale} />
      <Problems state={state} />
      <div class="split">
        <Stacks services={state.services} risks={risks} />
        <div class="column">
          <HostSummary hosts={state.hosts} />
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
