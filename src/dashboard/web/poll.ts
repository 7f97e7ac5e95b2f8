import { useEffect, useState } from "preact/hooks";
import { CLUSTER_CHANGED, jsonOf, messageOf, request } from "./api";

/** For an answer that has begun to arrive, which may be large and on a slow link. */
const BODY_TIMEOUT_MS = 60_000;
/** A failure is not shown for as long as a rare answer is. */
const RETRY_MS = 30_000;

export type Polled<T> = {
  /** The last answer, even if later requests failed. */
  data?: T;
  /** Set while requests fail. `since` is the time of the last answer. */
  failure?: { message: string; since: number };
};

/** Returns the function that removes the listener. */
export function onEvent(target: EventTarget, name: string, callback: () => void): () => void {
  target.addEventListener(name, callback);
  return () => target.removeEventListener(name, callback);
}

export function useVisible(): boolean {
  const [shown, setShown] = useState(!document.hidden);
  useEffect(() => onEvent(document, "visibilitychange", () => setShown(!document.hidden)), []);
  return shown;
}

/**
 * Asks for `path` again `everyMs` after each answer, while the tab is visible. A stream for each tab would use up the
 * six connections that a browser opens to one origin.
 */
export function usePoll<T>(path: string | null, everyMs: number, timeoutMs = 50_000): Polled<T> {
  const [result, setResult] = useState<Polled<T> & { path?: string }>({});
  useEffect(() => {
    if (path === null) return;
    let current: AbortController | undefined;
    let next = 0;
    let etag = "";
    let answered = Date.now();

    const stop = () => {
      clearTimeout(next);
      current?.abort();
      current = undefined;
    };
    const ask = async () => {
      stop();
      if (document.hidden) return;
      const mine = new AbortController();
      current = mine;
      let deadline = setTimeout(() => mine.abort(), timeoutMs);
      let failed = false;
      try {
        const response = await request(path, { etag, signal: mine.signal });
        clearTimeout(deadline);
        deadline = setTimeout(() => mine.abort(), BODY_TIMEOUT_MS);
        if (response.status !== 304) {
          const data = await jsonOf<T>(response);
          if (current !== mine) return;
          etag = response.headers.get("ETag") ?? "";
          setResult({ path, data });
        }
        answered = Date.now();
      } catch (error) {
        if (current !== mine) return;
        etag = "";
        failed = true;
        const failure = { message: messageOf(error), since: answered };
        setResult((last) => ({ path, data: last.path === path ? last.data : undefined, failure }));
      } finally {
        clearTimeout(deadline);
      }
      if (current === mine) next = setTimeout(ask, failed ? Math.min(everyMs, RETRY_MS) : everyMs);
    };

    ask();
    const undo = [stop, onEvent(document, "visibilitychange", ask), onEvent(window, CLUSTER_CHANGED, ask)];
    return () => {
      for (const step of undo) step();
    };
  }, [path, everyMs, timeoutMs]);
  return result.path === path ? result : {};
}

/** Only an answer that is current. */
export function fresh<T>(polled: Polled<T>): T | undefined {
  return polled.failure ? undefined : polled.data;
}
