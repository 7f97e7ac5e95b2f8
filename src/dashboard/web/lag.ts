// How the lag of a project is worded.

import { span } from "./text";
import type { Protection, SyncAnswer } from "./types";

export type Lag = { text: string; title: string; synchronous: boolean };

/** Of one project, or the worst of several. A project with neither a lag nor a state does not count. */
export function worstLag(projects: { lag_ms: number | null; sync: SyncAnswer | null }[]): Lag | null {
  const running = projects.flatMap(({ sync }) => sync ?? []);
  if (running.length > 0 && running.every((sync) => sync.synchronous))
    return { text: "synchronous", title: "A power cut now would lose no commit", synchronous: true };
  const lags = projects.flatMap(({ lag_ms, sync }) => (sync?.synchronous ? [] : (lag_ms ?? [])));
  if (lags.length === 0) return null;
  return {
    text: span(Math.max(...lags)),
    title: "A power cut now would lose the writes of this time",
    synchronous: false,
  };
}

/** As SyncAnswer::remark: nothing for a cause that ends in a moment, or that the protection shows too. */
export function syncRemark({ sync, protection }: { sync: SyncAnswer | null; protection: Protection }): string {
  const told = sync?.cause === "no_current_copy" && protection !== "protected" && protection !== "manual";
  return !sync || told || sync.cause === "starting" ? "" : sync.text;
}
