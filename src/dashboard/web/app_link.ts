// Where a browser finds a project.

import type { Host, Service } from "./types";

/** Ports in a container that are known for another protocol than HTTP. */
const NOT_WEB = new Set([
  21, 22, 25, 53, 110, 139, 143, 389, 445, 465, 587, 636, 853, 993, 995, 1433, 1883, 2222, 3306, 5432, 5672, 6379, 6881,
  8554, 8883, 11211, 22000, 25565, 27017, 51413,
]);
const TLS = new Set([443, 8443, 9443]);
const NUMERIC = /^[\da-f.:]+$/i;
const LOOPBACK = /^(127\.|::1$)/;
const WILDCARD = ["0.0.0.0", "::"];

/**
 * The likeliest web port, at the floating address or else at a host that runs it. HTTP comes first, because a
 * certificate is rarely valid for an address.
 */
export function appLink(floating: string, services: Service[], hosts: Host[]): string | undefined {
  const links: { rank: number; url: string }[] = [];
  for (const service of services) {
    const host = hosts.find((one) => service.hosts.includes(one.name) && one.state !== "dead");
    for (const { protocol, published, target, addresses } of service.ports) {
      const everywhere = addresses.length === 0 || addresses.some((one) => WILDCARD.includes(one));
      const address = everywhere ? floating || host?.address : addresses.find((one) => !LOOPBACK.test(one));
      if (protocol !== "tcp" || !published || NOT_WEB.has(target) || !address || !NUMERIC.test(address)) continue;
      const tls = TLS.has(target) || published === 443;
      const port = published === (tls ? 443 : 80) ? "" : `:${published}`;
      links.push({
        rank: tls ? 3 : published === 80 ? 0 : target === 80 ? 1 : 2,
        url: `${tls ? "https" : "http"}://${address.includes(":") ? `[${address}]` : address}${port}`,
      });
    }
  }
  return links.sort((a, b) => a.rank - b.rank)[0]?.url;
}
