import { useEffect, useRef } from "preact/hooks";
import { Events } from "./pages/events";
import { HistoryPage } from "./pages/history";
import { HostPage, Hosts } from "./pages/hosts";
import { MemberPage } from "./pages/member";
import { Overview } from "./pages/overview";
import { ServicePage } from "./pages/service";
import { SnapshotsPage } from "./pages/snapshots";
import { VolumesPage } from "./pages/volumes";
import { fresh, type Polled, usePoll, useVisible } from "./poll";
import { useRoute } from "./route";
import { clock } from "./text";
import { switchTheme } from "./theme";
import type { ProtectedHost, State } from "./types";
import { verdict } from "./verdict";
import { AnonymousVolumes, Empty, Icon, Progress } from "./widgets";

const STATE_EVERY_MS = 1000;
const PROTECTED_EVERY_MS = 2000;
const STATE_TIMEOUT_MS = 5000;
const SECTIONS = {
  "": "Apps",
  hosts: "Hosts",
  volumes: "Volumes",
  snapshots: "Snapshots",
  history: "History",
  events: "Events",
};

type Props = { route: string[]; state: State; guarded: Polled<ProtectedHost[]>; stale: boolean };

function Page({ route, state, guarded, stale }: Props) {
  const [section = "", name, tab = "", container = ""] = route;
  const known = (stale ? guarded.data : fresh(guarded)) ?? [];
  const owner = known.find((one) => section === "projects" && one.name === name);
  const member = owner?.projects.find((one) => one.name === tab);
  if (owner && member)
    return <MemberPage key={`${name}/${tab}`} state={state} host={owner} project={member} container={container} />;
  if (section === "projects" && (guarded.failure || !guarded.data)) return <Progress of={guarded} />;
  const service = section === "services" && state.services.find((one) => one.name === name);
  const host = section === "hosts" && state.hosts.find((one) => one.id === name);
  if (service) return <ServicePage key={service.id} state={state} service={service} tab={tab} />;
  if (host) return <HostPage key={host.id} state={state} host={host} guarded={known} />;
  if (section === "") return <Overview state={state} guarded={guarded} stale={stale} />;
  if (section === "hosts" && !name) return <Hosts state={state} guarded={known} />;
  if (section === "volumes") return <VolumesPage state={state} guarded={known} />;
  if (section === "snapshots") return <SnapshotsPage unattended={state.unattended} />;
  if (section === "history") return <HistoryPage />;
  if (section === "events") return <Events self={state.self} />;
  return (
    <Empty>
      This does not exist, or was removed. <a href="#/">Show all apps</a>
    </Empty>
  );
}

/** An upgraded agent serves another client, whose answers may differ. */
function useReloadOnUpgrade(build?: string): void {
  const first = useRef(build);
  useEffect(() => {
    first.current ??= build;
    if (build !== first.current) location.reload();
  }, [build]);
}

/** The frame around every page of a user who is logged in. */
export function Shell({ onLogOut }: { onLogOut: () => void }) {
  const route = useRoute();
  const { data: state, failure } = usePoll<State>("state", STATE_EVERY_MS, STATE_TIMEOUT_MS);
  const polled = usePoll<ProtectedHost[]>(state?.protects ? "protected" : null, PROTECTED_EVERY_MS);
  const guarded = state?.protects ? polled : { data: [] };
  useReloadOnUpgrade(state?.build);

  const title = failure
    ? "Agent unreachable · kith"
    : state
      ? `${verdict(state, fresh(guarded)).word} · ${state.cluster}`
      : "kith";
  // A hidden tab does not poll, so its title must not claim that all is well.
  const visible = useVisible();
  useEffect(() => {
    document.title = visible ? title : "kith";
  }, [title, visible]);

  // A new page starts at its top, and so does the keyboard.
  const main = useRef<HTMLElement>(null);
  const page = route.slice(0, route[0] === "projects" ? 3 : 2).join("/");
  const lastPage = useRef(page);
  useEffect(() => {
    if (lastPage.current === page) return;
    lastPage.current = page;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [page]);

  const section = route[0] === "services" || route[0] === "projects" ? "" : (route[0] ?? "");
  return (
    <>
      <header class="top">
        <a class="brand" href="#/">
          <img src="ui/assets/icon.svg" alt="" />
          kith <span>{state?.cluster}</span>
        </a>
        <nav aria-label="Sections">
          {Object.entries(SECTIONS).map(([key, label]) => (
            <a key={key} href={`#/${key}`} aria-current={key === section ? "page" : undefined}>
              {label}
            </a>
          ))}
        </nav>
        <div class="actions">
          <button type="button" class="quiet" aria-label="Switch theme" title="Switch theme" onClick={switchTheme}>
            <Icon name="theme" />
          </button>
          <button type="button" class="quiet" onClick={onLogOut}>
            Log out
          </button>
        </div>
      </header>
      {failure && (
        <div class="offline" role="alert">
          <b>Cannot reach the agent{state && ` on ${state.self}`}.</b>{" "}
          {state && `The last answer came at ${clock(failure.since)}. `}
          Retrying… Every other host serves this dashboard too.
        </div>
      )}
      <main ref={main} tabIndex={-1} class={failure ? "stale" : undefined}>
        {state ? (
          <AnonymousVolumes.Provider value={state.anonymous}>
            <Page route={route} state={state} guarded={guarded} stale={!!failure} />
          </AnonymousVolumes.Provider>
        ) : (
          !failure && <Empty>Loading…</Empty>
        )}
      </main>
    </>
  );
}
