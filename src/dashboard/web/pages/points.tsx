// The restore points that the standbys keep.

import { usePoll } from "../poll";
import { clock, count } from "../text";
import type { PointRange, Points } from "../types";
import { Card, Empty, Note, Progress, Sentence } from "../widgets";

export const usePoints = () => usePoll<Points>("points", 10_000);

export function pointsText({ points, oldest_ms, newest_ms }: PointRange): string {
  if (points === 0) return "none known";
  return `${count(points, "point")}, ${points === 1 ? "at" : `from ${clock(oldest_ms)} to`} ${clock(newest_ms)}`;
}

export function RestorePoints() {
  const polled = usePoints();
  const ranges = polled.data?.projects ?? [];
  return (
    <Card title="Restore points">
      <Progress of={polled} />
      {Object.entries(polled.data?.silent ?? {}).map(([host, why]) => (
        <Note key={host} tone="warn">
          The points on {host} are not known: {why}
        </Note>
      ))}
      {polled.data && ranges.length === 0 && <Empty>Only a project with a standby has restore points.</Empty>}
      <ul class="rows">
        {ranges.map((range) => (
          <li key={`${range.project} ${range.member}`} class="points">
            <b>
              {range.member || (range.of_host ? `Projects of ${range.project.replace(/^host-/, "")}` : range.project)}
            </b>
            <span>{pointsText(range)}</span>
            <span class="detail">{range.hosts.length > 0 && `on ${range.hosts.join(", ")}`}</span>
          </li>
        ))}
      </ul>
      {ranges.length > 0 && (
        <footer>
          <p class="muted">
            <Sentence text="To go back to one, run `kith snapshot restore PROJECT --at TIME`." />
          </p>
        </footer>
      )}
    </Card>
  );
}
