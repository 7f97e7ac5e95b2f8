// The page of one project of a protected host.

import { useRef } from "preact/hooks";
import { projectLinks } from "../app_link";
import { fresh } from "../poll";
import { projectLink } from "../route";
import { isWell, memberProtection, memberStatus } from "../status";
import { withoutDigest } from "../text";
import type { ContainerPort, ProtectedHost, ProtectedProject, State } from "../types";
import { volumeName } from "../volume_names";
import { Badge, Card, Empty, Facts } from "../widgets";
import { Logs } from "./logs";
import { pointsText, usePoints } from "./points";
import { useProjects } from "./project";
import { containersOf, lagOf, MemberLinks, MemberNotes, memberRow } from "./protected_host";

type Props = { state: State; host: ProtectedHost; project: ProtectedProject; container: string };

function portText({ address, published, target, protocol }: ContainerPort): string {
  return `${address && `${address}:`}${published} → ${target}/${protocol}`;
}

/** Why its logs cannot be shown, if so. */
function withoutLogs({ behind, host }: ProtectedProject, state: State): string | false {
  if (!isWell(host, state.hosts)) return `Its logs are on ${host || "a host"}, which is down.`;
  return !!behind && `It is not protected, so read its logs with Docker on ${host}.`;
}

export function MemberPage({ state, host, project, container }: Props) {
  const member = { host, state, project, row: memberRow(fresh(useProjects(state)) ?? [], host, project) };
  const status = memberStatus(project, state.hosts);
  const protection = memberProtection(project, host, state.hosts);
  const containers = containersOf(project, state);
  // The log stays when its container recovers.
  const failing = useRef<string>();
  failing.current ??= containers.find((one) => one.shown.tone === "bad")?.name;
  const chosen = containers.find((one) => one.name === (container || failing.current)) ?? containers[0];
  const points = usePoints().data?.projects.find((one) => one.project === host.name && one.member === project.name);
  const lag = lagOf(member);
  const noLogs = withoutLogs(project, state);
  const logs =
    chosen && `containers/${encodeURIComponent(chosen.name)}/logs?${new URLSearchParams({ host: project.host })}`;
  return (
    <>
      <div class="title">
        <h1>{project.name}</h1>
        <Badge status={status} />
        {protection.word !== status.word && <Badge status={protection} />}
      </div>
      <MemberNotes {...member} />
      <Facts
        facts={[
          ["Open", projectLinks(project, host, state.hosts).length > 0 && <MemberLinks key="links" {...member} />],
          [status.word === "down" ? "Its data is on" : "Runs on", project.host],
          ["Copies", project.sync && (project.sync.synchronous ? "synchronous" : "asynchronous")],
          ["Lag", !lag?.synchronous && lag?.text],
          ["Restore points", points && pointsText(points)],
          ["Folder", project.folder],
          ["Copied", project.data.map((name) => volumeName(name, state.anonymous)).join("\n")],
        ]}
      />
      <Card title="Containers">
        {containers.length === 0 && <Empty>No containers.</Empty>}
        <ul class="rows">
          {containers.map(({ name, image, ports, shown, status }) => (
            <li key={name} class="container">
              <Badge status={shown} />
              <div class="name">
                <a
                  href={projectLink(host.name, project.name, name)}
                  aria-current={name === chosen?.name ? "true" : undefined}
                >
                  {name}
                </a>
                <small>{withoutDigest(image)}</small>
              </div>
              <div class="where">
                {status}
                <small>{ports.map(portText).join(", ")}</small>
              </div>
            </li>
          ))}
        </ul>
      </Card>
      {logs &&
        (noLogs ? (
          <Card title="Logs">
            <Empty>{noLogs}</Empty>
          </Card>
        ) : (
          <Logs key={logs} title={`Logs of ${chosen.name}`} path={logs} ended={chosen.state !== "running"} />
        ))}
    </>
  );
}
