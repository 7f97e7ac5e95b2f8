import { size } from "../text";
import type { Consumption, Stats } from "../types";
import { Card, Empty, Note, useFirst } from "../widgets";

type Row = Consumption & { inner: boolean };

const byMemory = (a: Consumption, b: Consumption) => (b.memory_bytes ?? 0) - (a.memory_bytes ?? 0);

/** Each project with its services below it, and each service of no project. */
function clusterRows({ projects, services }: Stats): Row[] {
  return [...projects, ...services.filter((one) => !one.project)]
    .sort(byMemory)
    .flatMap((top) => [
      { ...top, inner: false },
      ...services
        .filter((one) => top.project === undefined && one.project === top.name)
        .map((one) => ({ ...one, inner: true })),
    ]);
}

/** What uses the processors and the memory of one host, or of all. */
export function Consumers({ stats, host }: { stats: Stats; host?: string }) {
  const hosts = stats.hosts.filter((one) => !host || one.id === host);
  const rows = host
    ? hosts.flatMap((one) => one.services.map((used) => ({ ...used, inner: false }))).sort(byMemory)
    : clusterRows(stats);
  const [shown, more] = useFirst(rows, 40);
  const silent = hosts.filter((one) => one.error);
  return (
    <Card title="Processor and memory use">
      {silent.map((one) => (
        <Note key={one.id} tone="warn">
          The containers of {one.name} are missing: {one.error}.
        </Note>
      ))}
      {rows.length === 0 && silent.length === 0 && <Empty>No container runs.</Empty>}
      <ul class="rows">
        {shown.map(({ name, project, inner, hosts: where, cpu_cores, memory_bytes }) => (
          <li key={JSON.stringify([project, name])} class={inner ? "consumer inner" : "consumer"}>
            <span>
              {inner ? name : <b>{name}</b>} <small class="muted">{where ? where.join(", ") : project}</small>
            </span>
            <span>{cpu_cores === null ? "–" : `${Math.round(100 * cpu_cores)}% CPU`}</span>
            <span>{memory_bytes === null ? "–" : size(memory_bytes)}</span>
          </li>
        ))}
      </ul>
      {more && <footer>{more}</footer>}
    </Card>
  );
}
