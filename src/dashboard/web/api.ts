// Requests to the agent. All addresses are relative, so a reverse proxy may serve the page below a path.

import { visible } from "./text";

const TOKEN_KEY = "kith-login";
const POST_TIMEOUT_MS = 70_000;
export const LOGIN_CHANGED = "kith-login-changed";
export const CLUSTER_CHANGED = "kith-cluster-changed";

/** The agent answered with an error. Any other exception means that it did not answer. */
export class Refusal extends Error {
  constructor(
    message: string,
    readonly status: number,
  ) {
    super(message);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Refusal ? error.message : "The agent did not answer.";
}

export function token(): string | null {
  return localStorage.getItem(TOKEN_KEY);
}

function setToken(value: string | null): void {
  if (value === null) localStorage.removeItem(TOKEN_KEY);
  else localStorage.setItem(TOKEN_KEY, value);
  dispatchEvent(new Event(LOGIN_CHANGED));
}

/** Every text from the agent passes through here. */
export async function jsonOf<T>(response: Response): Promise<T> {
  return JSON.parse(await response.text(), (_key, value) => (typeof value === "string" ? visible(value) : value));
}

type Options = { method?: string; etag?: string; signal: AbortSignal; login?: string };

/** Resolves for 2xx and 304. */
export async function request(path: string, options: Options): Promise<Response> {
  const login = options.login ?? token() ?? "";
  const headers: Record<string, string> = { "X-Kith-Login": login };
  if (options.etag) headers["If-None-Match"] = options.etag;
  const { method, signal } = options;
  const response = await fetch(`ui/api/${path}`, { method, headers, signal, cache: "no-store" });
  if (response.ok || response.status === 304) return response;
  // An answer without a message comes from a reverse proxy, not from the agent.
  const { message } = await jsonOf<{ message?: string }>(response);
  if (typeof message !== "string") throw new Error(response.statusText);
  if (response.status === 401 && login === token()) setToken(null);
  throw new Refusal(message, response.status);
}

export async function post<T>(path: string, parameters: Record<string, string> = {}): Promise<T> {
  const signal = AbortSignal.timeout(POST_TIMEOUT_MS);
  const answer = await jsonOf<T>(
    await request(`${path}?${new URLSearchParams(parameters)}`, { method: "POST", signal }),
  );
  dispatchEvent(new Event(CLUSTER_CHANGED));
  return answer;
}

export async function logIn(link: string): Promise<void> {
  const response = await request("login", {
    method: "POST",
    login: link,
    signal: AbortSignal.timeout(POST_TIMEOUT_MS),
  });
  setToken((await jsonOf<{ token: string }>(response)).token);
}

/** The browser forgets the login at once, even if the agent cannot be told. */
export async function logOut(): Promise<void> {
  const told = post("logout");
  setToken(null);
  await told;
}
