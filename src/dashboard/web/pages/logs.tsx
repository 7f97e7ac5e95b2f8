import { h } from "preact";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { messageOf, request } from "../api";
import { LogDecoder, type LogLine } from "../log_decoder";
import { useVisible } from "../poll";
import { useFilter } from "../route";
import { clock } from "../text";
import { Card, contains, Note, Search } from "../widgets";

const MAX_LINES = 2000;
const TAIL = 200;
const DRAW_EVERY_MS = 150;
const RETRY_MS = 2000;
const ENDED = "The log has ended.";

type Numbered = LogLine & { key: number };

/** The newest lines, by time. Each connection starts afresh with the tail. Without `live` it holds none. */
function useLog(path: string, live: boolean): { lines: Numbered[]; problem: string } {
  const [lines, setLines] = useState<Numbered[]>([]);
  const [problem, setProblem] = useState("");
  useEffect(() => {
    if (!live) return;
    const stop = new AbortController();
    let kept: Numbered[] = [];
    let key = 0;
    let changed = false;
    let retry = 0;
    const trim = () => {
      kept = kept.sort((a, b) => a.at - b.at).slice(-MAX_LINES);
    };
    const draw = setInterval(() => {
      if (!changed) return;
      changed = false;
      trim();
      setLines([...kept]);
    }, DRAW_EVERY_MS);
    const follow = async () => {
      try {
        const response = await request(`${path}${path.includes("?") ? "&" : "?"}tail=${TAIL}`, { signal: stop.signal });
        const decoder = new LogDecoder();
        const reader = response.body?.getReader();
        kept = [];
        setProblem("");
        for (let chunk = await reader?.read(); chunk?.value; chunk = await reader?.read()) {
          for (const line of decoder.take(chunk.value)) kept.push({ ...line, key: key++ });
          if (kept.length > 2 * MAX_LINES) trim();
          changed = true;
        }
        setProblem(ENDED);
      } catch (error) {
        if (stop.signal.aborted) return;
        setProblem(messageOf(error));
      }
      retry = setTimeout(follow, RETRY_MS);
    };
    follow();
    return () => {
      stop.abort();
      clearInterval(draw);
      clearTimeout(retry);
    };
  }, [path, live]);
  return { lines, problem };
}

type Props = {
  title: string;
  path: string;
  /** What to call each task, by its id. */
  sources?: Map<string, string>;
  /** Its container does not run, so the end of its log is no news. */
  ended?: boolean;
};

export function Logs({ title, path, sources, ended }: Props) {
  const [paused, setPaused] = useState(false);
  const [wanted, setWanted] = useFilter();
  const visible = useVisible();
  const { lines, problem } = useLog(path, visible && !paused);
  const view = useRef<HTMLDivElement>(null);
  const atEnd = useRef(true);
  useLayoutEffect(() => {
    if (atEnd.current) view.current?.scrollTo(0, view.current.scrollHeight);
  });

  const source = (line: LogLine) => sources?.get(line.task) ?? line.task.slice(0, 6);
  const shown = wanted ? lines.filter((line) => contains(`${source(line)} ${line.text}`, wanted)) : lines;
  const controls = (
    <div class="actions">
      <Search label="Filter lines" value={wanted} onChange={setWanted} />
      <button type="button" onClick={() => setPaused(!paused)}>
        {paused ? "Resume" : "Pause"}
      </button>
    </div>
  );
  return (
    <Card title={title} aside={controls}>
      {problem && !paused && !(ended && problem === ENDED) && <Note tone="warn">{problem} Reconnecting…</Note>}
      <div
        class="log"
        role="log"
        aria-label="Log lines"
        aria-live="off"
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
        tabIndex={0}
        ref={view}
        onScroll={({ currentTarget: box }) => {
          atEnd.current = box.scrollHeight - box.scrollTop - box.clientHeight < 40;
        }}
      >
        {shown.map((line) => (
          <div key={line.key} class={line.stderr ? "stderr" : undefined}>
            <span class="origin">{`${clock(line.at)} ${source(line)} `}</span>
            {line.spans.map(({ text, classes }) => (classes ? h("span", { class: classes }, text) : text))}
          </div>
        ))}
        {shown.length === 0 && <span class="origin">{wanted ? "No line matches." : "No output yet."}</span>}
      </div>
    </Card>
  );
}
