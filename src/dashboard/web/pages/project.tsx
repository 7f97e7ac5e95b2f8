// The parts of a stack's card that concern the whole project.

import { useState } from "preact/hooks";
import { post } from "../api";
import { appLink } from "../app_link";
import { Confirm } from "../dialog";
import { syncRemark, worstLag } from "../lag";
import { fresh, type Polled, usePoll } from "../poll";
import { isBehind, isWell, protectionStatus, survivalStatus } from "../status";
import { clock, listed, sentence, sizeOf } from "../text";
import { Ago } from "../times";
import type { Drill, Operation, Primaries, Project, Risks, State } from "../types";
import { volumeName } from "../volume_names";
import { AppLink, Badge, Bar, Sentence } from "../widgets";

type Props = { project: Project; state: State };

/** This agent judges them, and each one's primary adds the figures that are not gossiped. */
export function useProjects(state: State): Polled<Project[]> {
  const own = usePoll<Project[]>("projects", 2000);
  const lacksFigures = ({ primary, lag_ms, protection }: Project) =>
    primary && primary !== state.self && protection !== "off" && (lag_ms === null || protection === "syncing");
  const primaries = fresh(usePoll<Primaries>(own.data?.some(lacksFigures) ? "primaries" : null, 3000));
  const completed = (project: Project): Project => {
    const answers = state.hosts.filter((host) => host.name === project.primary).map((host) => primaries?.[host.id]);
    const same = (one: Project) => one.name === project.name && (one.unit ?? "") === project.unit;
    const there = answers.flatMap((one) => (Array.isArray(one) ? one : [])).find(same);
    return there ? { ...project, lag_ms: project.lag_ms ?? there.lag_ms, copying: there.copying } : project;
  };
  return { ...own, data: own.data?.map(completed) };
}

/** `forecast`: missing while it is unknown. */
export function ProjectHeader({ project, state, forecast }: Props & { forecast?: Risks }) {
  const services = state.services.filter((service) => service.stack === project.name);
  const link = appLink(project.address, services, state.hosts);
  const status = project.stateless
    ? survivalStatus(services, state.hosts, forecast)
    : protectionStatus(project, state.hosts);
  return (
    <>
      <span class="address">{link ? <AppLink url={link} /> : project.address}</span>
      {status && <Badge status={status} />}
    </>
  );
}

/** `home`: of a protected host, all of whose projects take part. */
export function DrillButton({ project, state, home }: Props & { home?: string }) {
  const [open, setOpen] = useState(false);
  const { primary, standbys } = project;
  const name = home ? `the projects of ${home}` : project.name;
  const standby = standbys.length === 1 ? standbys[0] : "a standby";
  const ready =
    ["protected", "manual"].includes(project.protection) &&
    project.drill?.result !== "running" &&
    [primary, ...standbys].every((host) => isWell(host, state.hosts));
  return (
    <>
      <button type="button" aria-label={`Run drill of ${name}`} disabled={!ready} onClick={() => setOpen(true)}>
        Run drill
      </button>
      {open && (
        <Confirm
          title={`Run a drill of ${name}?`}
          verb="Run drill"
          run={() => post("drill", { name: project.name })}
          onClose={() => setOpen(false)}
        >
          <p>
            {home
              ? `They switch from ${primary} to ${standby} with all of their data. kith checks that they are healthy and answer there, and switches them back.`
              : `${name} switches from ${primary} to ${standby} with all of its data. kith checks that it is healthy and answers there, and switches it back.`}
          </p>
          <p>
            <b>{home ? "Every project" : "It"} restarts twice</b>, and does not answer meanwhile.
          </p>
          <p class="muted">The drill goes on if you close this page.</p>
        </Confirm>
      )}
    </>
  );
}

export function DrillSteps({ drill }: { drill: Drill }) {
  const steps = Object.entries({
    leaving: `Switch to ${drill.to}`,
    checking_standby: "Check",
    returning: `Back to ${drill.from}`,
    checking_home: "Check",
  });
  const current = steps.findIndex(([step]) => step === drill.step);
  return (
    <ol class="steps" aria-label="Steps of the drill">
      {steps.map(([step, label], index) => (
        <li key={step} aria-current={index === current ? "step" : undefined}>
          <Bar part={index <= current ? 1 : 0} tone="busy" />
          {label}
        </li>
      ))}
    </ol>
  );
}

export function LastDrill({ drill }: { drill: Drill | null }) {
  if (!drill || drill.result === "running") return <dd>{drill ? "running" : "never"}</dd>;
  const outages = [drill.outage_there_ms, drill.outage_back_ms].flatMap((ms) =>
    ms === null ? [] : `${(ms / 1000).toFixed(1)} s`,
  );
  return (
    <dd class={drill.result === "failed" ? "bad" : undefined} title={drill.summary}>
      {drill.result} <Ago ms={drill.ended_ms ?? drill.started_ms} />
      {drill.result === "passed" && outages.length > 0 && <small>down for {outages.join(" and ")}</small>}
    </dd>
  );
}

export function HostsOfRole({ names, state }: { names: string[]; state: State }) {
  const well = (name: string) => isWell(name, state.hosts);
  return (
    <dd class={names.every(well) ? undefined : "bad"}>
      {listed(names.map((name) => (well(name) ? name : `${name} (down)`))) || "none"}
    </dd>
  );
}

function FirstCopy({ copying }: { copying: NonNullable<Project["copying"]> }) {
  return (
    <div class="rollout">
      <Bar part={copying.read_bytes / copying.total_bytes} tone="busy" />
      Copied {sizeOf(copying.read_bytes, copying.total_bytes)}
    </div>
  );
}

export function DrillError({ drill }: { drill: Drill | null }) {
  if (!drill?.error) return null;
  return (
    <p class="bad" role="alert">
      The drill failed: <Sentence text={drill.error} />
    </p>
  );
}

/** Of the project's last operation, whoever has begun it. The agent keeps that for an hour, and a failure for longer. */
export function MoveError({ operation }: { operation?: Operation | null }) {
  if (operation?.kind !== "move" || !operation.error) return null;
  return (
    <p class="bad" role="alert">
      The move of {clock(operation.started_ms)} failed: <Sentence text={operation.error} />
    </p>
  );
}

/** What is under way, or what stands between the project and its protection. */
function Situation({ project, state }: Props) {
  const { drill, copying, protection } = project;
  if (drill?.result === "running") return <DrillSteps drill={drill} />;
  if (protection === "syncing" && copying) return <FirstCopy copying={copying} />;
  if (protection === "protected" || protection === "stopped") return null;
  if (state.causes.some((cause) => isBehind(cause, project))) return null;
  return (
    <p>
      <Sentence text={project.summary} />
    </p>
  );
}

export function Protection({ project, state }: Props) {
  const { drill, primary, standbys, backlog, away, excluded, shares_with, operation } = project;
  const linked = standbys.length > 0 && [primary, ...standbys].every((name) => isWell(name, state.hosts));
  const lag = linked ? worstLag([project]) : null;
  const remark = syncRemark(project);
  return (
    <div class="protection">
      <div class="figures">
        <dl>
          <div>
            <dt>Primary</dt>
            <HostsOfRole names={primary ? [primary] : []} state={state} />
          </div>
          <div>
            <dt>Standby</dt>
            <HostsOfRole names={standbys} state={state} />
          </div>
          <div title={lag?.title}>
            <dt>Lag</dt>
            <dd>{lag?.text ?? "–"}</dd>
          </div>
          <div>
            <dt>Last drill</dt>
            <LastDrill drill={drill} />
          </div>
        </dl>
        <DrillButton project={project} state={state} />
      </div>
      <Situation project={project} state={state} />
      {away && drill?.result !== "running" && (
        <p>
          <Sentence text={sentence(away)} />
        </p>
      )}
      {linked && backlog && !project.summary.includes(backlog.text) && <p class="muted">{backlog.text}.</p>}
      {remark && (
        <p class="muted">
          <Sentence text={sentence(remark)} />
        </p>
      )}
      {operation?.kind === "move" && operation.state === "running" && (
        <p role="status">Under way: {operation.summary}.</p>
      )}
      <DrillError drill={drill} />
      <MoveError operation={operation} />
      {shares_with.length > 0 && <p class="muted">Fails over together with {listed(shares_with)}.</p>}
      {excluded.length > 0 && (
        <p class="muted">
          Not copied:{" "}
          {excluded.map((path) => volumeName(path, state.anonymous, project.name, project.directory)).join(", ")}
        </p>
      )}
    </div>
  );
}
