// The card of a host that is protected in place.

import { useState } from "preact/hooks";
import { useMovePreview } from "../actions";
import { post } from "../api";
import { projectLinks } from "../app_link";
import { Confirm } from "../dialog";
import { type Lag, syncRemark, worstLag } from "../lag";
import { fresh } from "../poll";
import { projectLink } from "../route";
import {
  containerStatus,
  isAway,
  isWell,
  memberProtection,
  memberStatus,
  protectionStatus,
  takesTasks,
  worstFirst,
} from "../status";
import { count, sentence, withoutDigest } from "../text";
import { Ago } from "../times";
import type { Project, ProtectedHost, ProtectedProject, State } from "../types";
import { AppLink, Badge, Bar, Card, Icon, Note, Progress, Sentence } from "../widgets";
import { DrillButton, DrillError, DrillSteps, HostsOfRole, LastDrill, MoveError } from "./project";
import { LastSnapshot } from "./unattended";

const LINKS_IN_ROW = 2;

type Props = { host: ProtectedHost; state: State };
/** `row`: the project in GET /kith/v1/projects, with the figures of its primary. */
type MemberProps = Props & { project: ProtectedProject; row?: Project };

export function memberRow(projects: Project[], host: ProtectedHost, { name }: ProtectedProject): Project | undefined {
  return projects.find((row) => row.unit === host.name && row.name === name);
}

/** The worst of those that are being copied now. That of a project which was left is the age of another copy. */
export function lagOf(...members: MemberProps[]): Lag | null {
  const copied = ({ host, state, project }: MemberProps) =>
    host.standbys.length > 0 &&
    [host.runs_on, ...host.standbys].every((name) => isWell(name, state.hosts)) &&
    !project.behind &&
    project.fate !== "left";
  return worstLag(
    members.filter(copied).map(({ project, row }) => ({ ...project, lag_ms: project.lag_ms ?? row?.lag_ms ?? null })),
  );
}

export function MemberLinks({ host, state, project, most }: MemberProps & { most?: number }) {
  return (
    <span class="links">
      {projectLinks(project, host, state.hosts)
        .slice(0, most)
        .map((url) => (
          <AppLink key={url} url={url} />
        ))}
    </span>
  );
}

/** Why it is not well, and how far its copy has come. */
export function MemberNotes({ state, project, row }: MemberProps) {
  const { findings, behind, backlog } = project;
  // A finding about one that stays behind has its reason, and one about its lag has the backlog.
  const untold = (text: string) => text && !findings.some((finding) => finding.text.includes(text));
  const waits =
    behind && project.state === "down" && !isWell(project.host, state.hosts)
      ? [`It is not protected, so it waits for ${project.host || "its host"}`]
      : [];
  const more = [behind, backlog, syncRemark(project)].filter(untold);
  const failures = project.containers.flatMap(({ name, failure }) =>
    behind && failure ? `container ${name} ${failure}` : [],
  );
  const notes = [...waits, ...failures, ...findings.map((finding) => finding.text), ...more];
  return (
    <>
      {notes.length > 0 && (
        <p class="detail">
          <Sentence text={notes.map(sentence).join(" ")} />
        </p>
      )}
      {project.fate === "first_copy" && row?.copying && (
        <Bar part={row.copying.read_bytes / row.copying.total_bytes} tone="busy" />
      )}
    </>
  );
}

/** Those of a host that has failed since the answer are not known to run. */
export function containersOf(project: ProtectedProject, state: State) {
  const well = isWell(project.host, state.hosts);
  const absent = project.state === "down" ? "not running" : "";
  return project.containers.map((container) => ({
    ...container,
    label:
      container.service && project.containers.filter((one) => one.service === container.service).length === 1
        ? container.service
        : container.name,
    shown: containerStatus(
      well && container.state ? container : { ...container, state: absent, failure: well ? container.failure : "" },
    ),
  }));
}

function MemberRow(props: MemberProps) {
  const { host, state, project } = props;
  const status = memberStatus(project, state.hosts);
  const protection = memberProtection(project, host, state.hosts);
  const lag = lagOf(props);
  // The card's header says what holds for all of them.
  const own = host.risks.length === 0 || project.findings.length > 0 || project.behind;
  return (
    <li class="member">
      <Badge status={status} />
      <div class="name">
        <a href={projectLink(host.name, project.name)}>{project.name}</a>
        <MemberLinks {...props} most={LINKS_IN_ROW} />
      </div>
      <div class="safety">
        {lag && <small title={lag.title}>{lag.synchronous ? lag.text : `${lag.text} behind`}</small>}
        {own && protection.word !== status.word && <Badge status={protection} />}
      </div>
      <ul class="containers">
        {containersOf(project, state).map(({ name, label, image, shown, status }) => (
          <li key={name} class={shown.tone} title={status}>
            <a href={projectLink(host.name, project.name, name)}>
              <Icon name={shown.tone} />
              {label}
            </a>
            <span class="image">{withoutDigest(image)}</span>
            <span class="health">{shown.word}</span>
          </li>
        ))}
      </ul>
      <MemberNotes {...props} />
    </li>
  );
}

function moveTargets(host: ProtectedHost, state: State): string[] {
  return state.hosts.filter((one) => takesTasks(one) && one.name !== host.runs_on).map((one) => one.name);
}

function HostMoveDialog({ host, state, onClose }: Props & { onClose: () => void }) {
  const targets = moveTargets(host, state);
  const [chosen, setChosen] = useState(
    [host.home, ...host.standbys, ...targets].find((name) => targets.includes(name)),
  );
  const polled = useMovePreview(host, chosen);
  const preview = fresh(polled);
  const run = () => post(`protected/${host.name}/move`, { to: chosen ?? "", version: preview?.version ?? "" });
  const leaves = preview?.leaves ?? [];
  const unprotected = host.projects.filter((project) => project.behind && project.host !== chosen);
  return (
    <Confirm
      title={`Move the projects of ${host.home}`}
      verb={preview?.discards ? "Discard those writes and move" : leaves.length > 0 ? "Move the others" : "Move"}
      disabled={!preview}
      run={run}
      onClose={onClose}
    >
      <label>
        To host
        <select required value={chosen} onChange={(event) => setChosen(event.currentTarget.value)}>
          {targets.map((name) => (
            <option key={name} value={name}>
              {name}
            </option>
          ))}
        </select>
      </label>
      <Progress of={polled} />
      {preview?.warnings.map((text, index) => (
        <Note key={text} tone={preview.discards && index === 0 ? "bad" : "warn"}>
          <Sentence text={text} />
        </Note>
      ))}
      {preview && !preview.discards && isWell(host.runs_on, state.hosts) && (
        <p>
          kith stops the projects on {host.runs_on}, and starts {leaves.length > 0 ? "the others" : "them"} on {chosen}{" "}
          with all of their writes.{" "}
          <b>
            {leaves.length > 0 ? `Those restart, and ${leaves.join(", ")} will be down.` : "Every project restarts."}
          </b>
        </p>
      )}
      {unprotected.map((project) => (
        <p key={project.name}>
          {project.name} stays on {project.host}, because it is not protected.
        </p>
      ))}
      {host.excluded.length > 0 && chosen !== host.home && (
        <p>
          Not copied, so the projects find what {chosen} has there: {host.excluded.join(", ")}.
        </p>
      )}
      <p class="muted">The move goes on if you close this page.</p>
    </Confirm>
  );
}

/** What a failover would do now, and what stands in its way. */
function Outlook({ host: { outlook, risks, last_failover } }: { host: ProtectedHost }) {
  const sentences = [...(outlook ? [`Failover: ${outlook}`] : []), ...risks.map((risk) => risk.text)];
  if (sentences.length === 0) return null;
  return (
    <p class={risks.length > 0 ? undefined : "muted"}>
      <Sentence text={sentences.map(sentence).join(" ")} />
      {last_failover && !last_failover.current && (
        <>
          {" "}
          The last failover was <Ago ms={last_failover.at_ms} />.
        </>
      )}
    </p>
  );
}

/** `row`: the host in GET /kith/v1/projects, which has its drill and its last operation. */
function Summary({ host, state, row, lag }: Props & { row?: Project; lag: Lag | null }) {
  const [moving, setMoving] = useState(false);
  const { home, runs_on, standbys, operation, excluded } = host;
  const drill = row?.drill ?? null;
  const drilling = drill?.result === "running";
  return (
    <div class="protection">
      <div class="figures">
        <dl>
          <div>
            <dt>{host.state === "down" ? "Data on" : isAway(host) ? "Away on" : "At home on"}</dt>
            <HostsOfRole names={runs_on ? [runs_on] : []} state={state} />
          </div>
          <div>
            <dt>Standby</dt>
            <HostsOfRole names={standbys} state={state} />
          </div>
          <div title="Of the project with the longest lag">
            <dt>Lag</dt>
            <dd>{lag?.text ?? "–"}</dd>
          </div>
          <div>
            <dt>Last drill</dt>
            <LastDrill drill={drill} />
          </div>
        </dl>
        <div class="actions">
          <button
            type="button"
            aria-label={`Move the projects of ${home}`}
            disabled={drilling || moveTargets(host, state).length === 0}
            onClick={() => setMoving(true)}
          >
            Move
          </button>
          {row && <DrillButton project={row} state={state} home={home} />}
        </div>
      </div>
      {moving && <HostMoveDialog host={host} state={state} onClose={() => setMoving(false)} />}
      {drill && drilling && <DrillSteps drill={drill} />}
      {!drilling && operation && <p role="status">Under way: {operation}.</p>}
      {!drilling && <Outlook host={host} />}
      <DrillError drill={drill} />
      <MoveError operation={row?.operation} />
      {excluded.length > 0 && <p class="muted">Not copied: {excluded.join(", ")}</p>}
    </div>
  );
}

export function HostCard({ host, state, projects }: Props & { projects: Project[] }) {
  const row = projects.find((one) => one.name === host.name);
  const members = host.projects.map((project) => ({ host, state, project, row: memberRow(projects, host, project) }));
  const containers = host.projects.flatMap((project) => project.containers).length;
  const whole = { protection: host.protection, primary: host.runs_on, standbys: host.standbys };
  const aside = (
    <>
      <span class="address">{[count(containers, "container"), host.address].filter(Boolean).join(" · ")}</span>
      <Badge status={protectionStatus({ ...whole, drill: row?.drill, copying: row?.copying }, state.hosts)} />
    </>
  );
  return (
    <Card title={`Projects of ${host.home}`} aside={aside}>
      <Summary host={host} state={state} row={row} lag={lagOf(...members)} />
      <ul class="rows">
        {worstFirst(members, ({ project }) => [memberStatus(project, state.hosts).word]).map((member) => (
          <MemberRow key={member.project.name} {...member} />
        ))}
      </ul>
      <LastSnapshot stack={host.name} unattended={state.unattended} />
    </Card>
  );
}
