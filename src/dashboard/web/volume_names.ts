// Volumes by the names that a Compose file gives them.

import { shortName } from "./text";
import type { AnonymousVolume } from "./types";

/** As Docker names an anonymous volume, or as kith does. */
export const GENERATED = /\b([0-9a-f]{64}|kith-volume-[\w.-]+\.[0-9a-z]{25})\b/g;
const SHORT_ID = 12;

/** Where kith keeps its records of protected containers. They are copied like data, but are not the owner's. */
const RECORDS = "/run/kith/in-place/definitions";

export const isRecord = (name: string) => name.startsWith(RECORDS);

/** `blog_redis:/data`, if `name` is the anonymous volume of a service. */
export function mountName(name: string, anonymous: AnonymousVolume[]): string | undefined {
  const known = anonymous.find((one) => one.name === name);
  return known && `${known.owner}:${known.target}`;
}

/** `./db`, `redis:/data` or `uploads` within a project. A copy that was set aside keeps its `@id`. */
export function volumeName(name: string, anonymous: AnonymousVolume[], stack = "", directory = ""): string {
  if (name.startsWith("/"))
    return directory && `${name}/`.startsWith(`${directory}/`) ? `./${name.slice(directory.length + 1)}` : name;
  const unknown = (whole: string) => `unnamed ${whole.slice(whole.lastIndexOf(".") + 1).slice(0, SHORT_ID)}`;
  return shortName({ name: name.replace(GENERATED, (whole) => mountName(whole, anonymous) ?? unknown(whole)), stack });
}
