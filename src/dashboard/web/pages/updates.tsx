// Newer images. Registries limit requests, so only the button asks them.

import { usePoll } from "../poll";
import { clock, count, withoutDigest } from "../text";
import type { ImageUse, Kept } from "../types";
import { Badge, Card, Note, Progress, Refresh, Sentence } from "../widgets";

function tally(uses: ImageUse[]): string {
  const number = (state: ImageUse["state"]) => uses.filter((use) => use.state === state).length;
  const parts = [
    `${count(number("newer"), "update")} available`,
    `${count(number("current"), "image")} up to date`,
    number("unknown") > 0 && `${number("unknown")} not checked`,
    number("digest") > 0 && `${number("digest")} pinned by digest`,
    number("build") > 0 && count(number("build"), "local build"),
  ];
  return parts.filter(Boolean).join(", ");
}

export function Updates() {
  const polled = usePoll<Kept<ImageUse>>("updates", 3000);
  const { rows, read_ms = 0, reading, error } = polled.data ?? {};
  const shown = ["newer", "unknown"].flatMap((state) => (rows ?? []).filter((use) => use.state === state));
  return (
    <Card title="Updates" aside={<Refresh path="updates" label={reading ? "Checking…" : "Check now"} busy={reading} />}>
      <Progress of={polled} />
      {error && !reading && <Note tone="bad">The check failed: {error}</Note>}
      <ul class="rows">
        {shown.map(({ project, service, image, state, error }) => (
          <li key={`${project} ${service} ${image}`} class="update">
            <b>{service || project}</b>
            <Badge
              status={state === "newer" ? { tone: "busy", word: "newer image" } : { tone: "warn", word: "not checked" }}
            />
            <small>{[withoutDigest(image), error].filter(Boolean).join(": ")}</small>
          </li>
        ))}
      </ul>
      {polled.data && (
        <footer class="updates">
          <p class="muted">
            {rows
              ? `As of ${clock(read_ms)}: ${tally(rows)}. `
              : "Not checked yet. Docker Hub counts a check as a pull."}
            {rows?.some((use) => use.state === "newer") && <Sentence text="Run `kith update NAME` to take one." />}
          </p>
        </footer>
      )}
    </Card>
  );
}
