import { usePoll } from "../poll";
import { useFilter } from "../route";
import type { ClusterEvent } from "../types";
import { Card, contains, EventList, Progress, Search, useFirst } from "../widgets";

export function Events({ self }: { self: string }) {
  const polled = usePoll<ClusterEvent[]>("events", 2000);
  const [wanted, setWanted] = useFilter();
  const matching = (polled.data ?? []).filter((event) =>
    contains(`${event.type} ${event.summary || event.text}`, wanted),
  );
  const [events, more] = useFirst(matching, 200);
  return (
    <>
      <div class="title">
        <h1>Events</h1>
      </div>
      <Card title={`As ${self} saw them`} aside={<Search label="Filter events" value={wanted} onChange={setWanted} />}>
        <Progress of={polled} />
        {polled.data && <EventList events={events} />}
        {more}
      </Card>
    </>
  );
}
