// Where a browser finds a project. A link begins with a fixed http:// or https://, and every other part of it has
// matched a pattern, so no label can make it anything else.

import type { ContainerPort, Host, ProtectedHost, ProtectedProject, Service } from "./types";

/** Ports in a container that are known for another protocol than HTTP. */
const NOT_WEB = new Set([
  21, 22, 25, 53, 110, 139, 143, 389, 445, 465, 587, 636, 853, 993, 995, 1433, 1883, 2222, 3306, 5432, 5672, 6379, 6881,
  8554, 8883, 11211, 22000, 25565, 27017, 51413,
]);
const TLS = new Set([443, 8443, 9443]);
const NUMERIC = /^[\da-f.:]+$/i;
const LOOPBACK = /^(127\.|::1$)/;
const WILDCARD = ["0.0.0.0", "::"];
const SITE = /^[a-z\d][\w.-]*(:\d{1,5})?(\/[\w./~-]*)?$/i;
/** Traefik's entry points have any name, and these are the usual ones for TLS. */
const TLS_ENTRY_POINT = /\b(web-?secure|https|secure|tls|ssl)\b/i;
export const MAX_LINKS = 8;

type Ranked = { rank: number; url: string };

/** HTTP comes first, because a certificate is rarely valid for an address. */
function portLink({ protocol, published, target }: Omit<ContainerPort, "address">, address = ""): Ranked[] {
  if (protocol !== "tcp" || !published || NOT_WEB.has(target) || !NUMERIC.test(address)) return [];
  const tls = TLS.has(target) || published === 443;
  const port = published === (tls ? 443 : 80) ? "" : `:${published}`;
  const url = `${tls ? "https" : "http"}://${address.includes(":") ? `[${address}]` : address}${port}`;
  return [{ rank: tls ? 3 : published === 80 ? 0 : target === 80 ? 1 : 2, url }];
}

const likeliestFirst = (links: Ranked[]) => links.sort((a, b) => a.rank - b.rank).map(({ url }) => url);

/** The likeliest web port, at the floating address or else at a host that runs it. */
export function appLink(floating: string, services: Service[], hosts: Host[]): string | undefined {
  const links = services.flatMap((service) => {
    const host = hosts.find((one) => service.hosts.includes(one.name) && one.state !== "dead");
    return service.ports.flatMap((port) => {
      const everywhere = port.addresses.length === 0 || port.addresses.some((one) => WILDCARD.includes(one));
      return portLink(port, everywhere ? floating || host?.address : port.addresses.find((one) => !LOOPBACK.test(one)));
    });
  });
  return likeliestFirst(links)[0];
}

function siteLink(tls: boolean, site: string): string[] {
  return SITE.test(site) ? [`${tls ? "https" : "http"}://${site.replace(/\/$/, "")}`] : [];
}

/** Of a rule such as ``Host(`a`) && PathPrefix(`/b`) || Host(`c`, `d`)``. */
function traefikLinks(router: string, labels: Record<string, string>): string[] {
  const tls =
    labels[`${router}.tls`] === "true" ||
    `${router}.tls.certresolver` in labels ||
    TLS_ENTRY_POINT.test(labels[`${router}.entrypoints`] ?? "");
  return (labels[`${router}.rule`] ?? "").split("||").flatMap((choice) => {
    const quoted = (matcher: RegExp) => matcher.exec(choice)?.[1]?.match(/[^`", ]+/g) ?? [];
    const [path = ""] = quoted(/(?:^|[^!\w])Path(?:Prefix)?\(([^)]*)\)/).filter((one) => one.startsWith("/"));
    return quoted(/(?:^|[^!\w])Host\(([^)]*)\)/).flatMap((name) => siteLink(tls, name + path));
  });
}

/** Caddy serves a site with TLS unless its address says otherwise. */
function caddyLinks(addresses: string): string[] {
  return addresses.split(/[\s,]+/).flatMap((address) => {
    const site = address.replace(/^https?:\/\//, "").replace(/\/\*$/, "");
    return siteLink(!address.startsWith("http://") && !/:80(\/|$)/.test(site), site);
  });
}

export function proxyLinks(labels: Record<string, string>): string[] {
  const links = Object.entries(labels).flatMap(([key, value]) => {
    if (/^caddy(_\d+)?$/.test(key)) return caddyLinks(value);
    return key.endsWith(".rule") ? traefikLinks(key.slice(0, -".rule".length), labels) : [];
  });
  // A router without TLS beside one with it only redirects.
  return links.filter((url) => !url.startsWith("http:") || !links.includes(url.replace("http:", "https:")));
}

/** The sites and then the ports of its containers that run. The floating address does not lead to one that stays behind. */
export function projectLinks(project: ProtectedProject, host: ProtectedHost, hosts: Host[]): string[] {
  const own = hosts.find((one) => one.name === project.host && one.state !== "dead")?.address;
  const address = own && ((!project.behind && host.address) || own);
  const running = project.containers.filter((container) => own && container.state === "running");
  const sites = running.flatMap((container) => proxyLinks(container.proxy_labels));
  const ports = running
    .flatMap((container) => container.ports)
    .flatMap((port) => (LOOPBACK.test(port.address) ? [] : portLink(port, port.address || address)));
  return [...new Set([...sites, ...likeliestFirst(ports)])].slice(0, MAX_LINKS);
}
