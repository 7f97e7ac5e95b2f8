// The incidents of the last year, as `kith history` lists them.

import { usePoll } from "../poll";
import { useFilter } from "../route";
import type { Status } from "../status";
import { clock, duration, sentence } from "../text";
import type { Incident, Outage } from "../types";
import { Badge, Card, contains, Empty, Progress, Search, Sentence, useFirst } from "../widgets";

function incidentStatus({ planned, ended_ms }: Incident): Status {
  if (planned) return { tone: ended_ms === null ? "busy" : "idle", word: "planned" };
  return ended_ms === null ? { tone: "bad", word: "ongoing" } : { tone: "idle", word: "ended" };
}

function lossText({ loss, no_commit, loss_text }: Outage): string {
  if (no_commit) return "It lost no commit.";
  if (loss === "at_most") return `It may have lost ${loss_text} of writes.`;
  return loss === "none" ? "It lost no writes." : "It is unknown whether it lost writes.";
}

function outageText(outage: Outage): string {
  const { down_ms, at_least, ran_on, loss } = outage;
  if (down_ms === null) return loss === "at_most" ? `is still down. ${lossText(outage)}` : "is still down.";
  if (down_ms === 0) return `had no outage. ${lossText(outage)}`;
  const then = ran_on && `, and then ran on ${ran_on}`;
  return `was down for ${duration(down_ms)}${at_least ? " or longer" : ""}${then}. ${lossText(outage)}`;
}

function Row({ incident }: { incident: Incident }) {
  const { began_ms, ended_ms, summary } = incident;
  const lasting = (outage: Outage) => Number(outage.down_ms === null);
  const [outages, more] = useFirst(
    [...incident.outages].sort((a, b) => lasting(b) - lasting(a)),
    8,
  );
  return (
    <li class="incident">
      <Badge status={incidentStatus(incident)} />
      <time>
        {clock(began_ms)}
        {ended_ms !== null && ended_ms > began_ms && <small>lasted {duration(ended_ms - began_ms)}</small>}
      </time>
      <div>
        <Sentence text={sentence(summary)} />
        <ul>
          {outages.map((outage) => (
            <li key={`${outage.name} ${outage.began_ms}`} class={lasting(outage) ? "bad" : undefined}>
              <b>{outage.name}</b> {outageText(outage)}
            </li>
          ))}
        </ul>
        {more}
      </div>
    </li>
  );
}

export function HistoryPage() {
  const polled = usePoll<Incident[]>("history", 3000);
  const [wanted, setWanted] = useFilter();
  const matching = (polled.data ?? []).filter(({ summary, outages }) =>
    contains([summary, ...outages.map(({ name }) => name)].join(" "), wanted),
  );
  const [incidents, more] = useFirst(matching, 50);
  return (
    <>
      <div class="title">
        <h1>History</h1>
      </div>
      <Card title="The last year" aside={<Search label="Filter incidents" value={wanted} onChange={setWanted} />}>
        <Progress of={polled} />
        {polled.data && matching.length === 0 && <Empty>{wanted ? "No incident matches." : "No incidents."}</Empty>}
        <ul class="rows">
          {incidents.map((incident) => (
            <Row key={incident.id} incident={incident} />
          ))}
        </ul>
        {more}
      </Card>
    </>
  );
}
