import { useEffect, useState } from "preact/hooks";
import { onEvent } from "./poll";

export const serviceLink = (name: string, tab = "") => `#/services/${encodeURIComponent(name)}${tab && `/${tab}`}`;
export const projectLink = (host: string, project: string, container = "") =>
  `#/projects/${[host, project, container].filter(Boolean).map(encodeURIComponent).join("/")}`;
export const hostLink = (id: string) => `#/hosts/${id}`;

const page = () => location.hash.replace(/\?.*/, "");
const filter = () => new URLSearchParams(location.hash.slice(page().length)).get("q") ?? "";

function segments(): string[] {
  try {
    return location.hash.startsWith("#/") ? page().slice(2).split("/").map(decodeURIComponent) : [];
  } catch {
    return ["malformed"];
  }
}

/** `#/services/web/logs` gives its three parts. */
export function useRoute(): string[] {
  const [route, setRoute] = useState(segments);
  useEffect(() => onEvent(window, "hashchange", () => setRoute(segments())), []);
  return route;
}

/** The text of a page's search field. It is part of the address, so it outlasts a reload. */
export function useFilter(): [string, (text: string) => void] {
  const [text, setText] = useState(filter);
  useEffect(() => onEvent(window, "hashchange", () => setText(filter())), []);
  const change = (q: string) => {
    setText(q);
    history.replaceState(null, "", `${page() || "#/"}${q && `?${new URLSearchParams({ q })}`}`);
  };
  return [text, change];
}
