import { Fragment, type VNode } from "preact";
import { hostLink, serviceLink } from "../route";
import { isBehind, isCutOff, isDrilled, isTold, worstFirst } from "../status";
import { listed, sentence } from "../text";
import type { Cause, Host, Project, ProtectedHost, Service, State, Symptom } from "../types";
import { Folded, Note, Sentence, useFirst } from "../widgets";

const MAX_NAMED = 4;
/** The detail has the command that starts the service on its standby. */
const WITH_WAY_OUT = ["primary_down", "primary_down_partly_copied", "successor_down"];

/** `a, b and 3 more are down.` */
function Harmed({ services, state }: { services: Service[]; state: Service["state"] }) {
  const all = services.filter((service) => service.state === state);
  const named = all.length > MAX_NAMED ? all.slice(0, MAX_NAMED - 1) : all;
  if (all.length === 0) return null;
  return (
    <>
      {named.map(({ name }, index) => (
        <Fragment key={name}>
          {index > 0 && (index === all.length - 1 ? " and " : ", ")}
          <a href={serviceLink(name)}>{name}</a>
        </Fragment>
      ))}
      {named !== all && ` and ${all.length - named.length} more`} {all.length === 1 ? "is" : "are"} {state}.{" "}
    </>
  );
}

function HostFault({ host }: { host: Host }) {
  const link = <a href={hostLink(host.id)}>{host.name}</a>;
  if (host.shut_down) return <b>{link} was shut down.</b>;
  if (host.state === "dead") return <b>{link} is down.</b>;
  return host.state === "left" ? <b>{link} has left the cluster.</b> : <b>Docker is down on {link}.</b>;
}

type Props = { state: State; projects: Project[] };

const sentencesOf = (symptoms: Symptom[]) => symptoms.flatMap(({ text, output }) => (output ? [text, output] : text));

function harmedBy(cause: Cause | undefined, state: State): Service[] {
  return state.services.filter((service) => cause?.services.includes(service.name));
}

function Message({ cause, state, projects }: Props & { cause: Cause }) {
  const host = state.hosts.find((one) => one.id === cause.host);
  const services = harmedBy(cause, state);
  const exposed = projects
    .filter((project) => isBehind(cause, project) && !services.some((service) => service.stack === project.name))
    .map((project) => project.name);
  const [first = "", ...details] = sentencesOf(cause.symptoms);
  return (
    <Note tone={services.some((service) => service.state === "down") ? "bad" : "warn"}>
      {host && <HostFault host={host} />}
      {host && (services.length + exposed.length > 0 ? " As a result, " : " ")}
      <Harmed services={services} state="down" />
      <Harmed services={services} state="degraded" />
      {exposed.length > 0 && `${listed(exposed)} ${exposed.length === 1 ? "is" : "are"} at risk${host ? "." : ":"} `}
      <Sentence text={first} />
      <Folded
        label="Details"
        open={cause.symptoms.some((one) => WITH_WAY_OUT.includes(one.code) || isCutOff(one))}
        sentences={details}
      />
    </Note>
  );
}

/** What has happened to a protected host, what was lost, and what happens next. `cause`: the failure behind that. */
function Story({ host, cause, state }: { host: ProtectedHost; cause?: Cause; state: State }) {
  const text = sentence(host.story);
  const lead = text.indexOf(". ") + 1 || text.length;
  const services = harmedBy(cause, state);
  const outage = host.state === "down" || [...host.projects, ...services].some((one) => one.state === "down");
  return (
    <Note tone={outage ? "bad" : host.lost_host ? "warn" : "busy"}>
      <b>
        <Sentence text={text.slice(0, lead)} />
      </b>
      <Sentence text={text.slice(lead)} /> <Harmed services={services} state="down" />
      <Harmed services={services} state="degraded" />
      <Folded label="Details" open={!!cause?.symptoms.some(isCutOff)} sentences={sentencesOf(cause?.symptoms ?? [])} />
    </Note>
  );
}

/** A first copy, and every switch to a standby, pass through these. */
const COPYING = ["no_standby", "standby_incomplete", "too_few_copies"];

/** A project's card shows these as progress. A drill reports its own failure. */
function isProgress(cause: Cause, projects: Project[]): boolean {
  const busy = projects.filter((project) => project.protection === "syncing" || project.drill?.result === "running");
  if (cause.host) return false;
  if (cause.services.length > 0) return cause.services.every((name) => isDrilled(name, projects));
  return cause.symptoms.every(
    ({ code, service }) => COPYING.includes(code) && busy.some((one) => one.services.includes(service)),
  );
}

/** One message for each, with its consequences folded away. */
export function Causes({ state, projects, hosted, guarded }: Props & { hosted: Project[]; guarded: ProtectedHost[] }) {
  const isNews = (symptom: Symptom) => !guarded.some((host) => isTold(symptom, host));
  const causes = state.causes
    // The headline names a host that does not answer.
    .filter((cause) => cause.code !== "host_suspect" && !isProgress(cause, [...projects, ...hosted]))
    .map((cause) => ({ ...cause, symptoms: cause.symptoms.filter(isNews) }))
    .filter((cause) => cause.host || cause.symptoms.length > 0);
  const stories = guarded
    .filter((host) => host.story && !isDrilled(host.service, hosted))
    .map((host) => {
      const lost = state.hosts.filter((one) => one.name === host.lost_host);
      return { host, cause: causes.find((cause) => lost.some((one) => one.id === cause.host)) };
    });
  const untold = causes.filter((cause) => !stories.some((story) => story.cause === cause));
  const messages: { about: { state: string }[]; note: VNode }[] = [
    ...stories.map(({ host, cause }) => ({
      about: [host, ...host.projects, ...harmedBy(cause, state)],
      note: <Story key={host.name} host={host} cause={cause} state={state} />,
    })),
    ...untold.map((cause) => ({
      about: harmedBy(cause, state),
      note: <Message key={cause.key} cause={cause} state={state} projects={projects} />,
    })),
  ];
  const [shown, more] = useFirst(
    worstFirst(messages, ({ about }) => about.map((one) => one.state)),
    8,
  );
  return (
    <>
      {shown.map(({ note }) => note)}
      {more}
    </>
  );
}
