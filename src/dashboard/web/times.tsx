import { useEffect, useState } from "preact/hooks";
import { clock, span } from "./text";

/** An unchanged answer draws nothing, so these keep their own time. */
function useNow(): number {
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTick(Date.now()), 60_000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

export function Ago({ ms }: { ms: number }) {
  const age = useNow() - ms;
  return <time title={clock(ms)}>{age < 120_000 ? "just now" : `${span(age)} ago`}</time>;
}

export function Due({ ms }: { ms: number }) {
  const left = ms - useNow();
  return <time title={clock(ms)}>{left <= 0 ? "is due" : left < 120_000 ? "shortly" : `in ${span(left)}`}</time>;
}
