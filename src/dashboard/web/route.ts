import { useEffect, useState } from "preact/hooks";
import { onEvent } from "./poll";

export const serviceLink = (name: string, tab = "") => `#/services/${encodeURIComponent(name)}${tab && `/${tab}`}`;
export const projectLink = (host: string, project: string, container = "") =>
  `#/projects/${[host, project, container].filter(Boolean).map(encodeURIComponent).join("/")}`;
export const hostLink = (id: string) => `#/hosts/${id}`;

function segments(): string[] {
  try {
    return location.hash.startsWith("#/") ? location.hash.slice(2).split("/").map(decodeURIComponent) : [];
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
