// The answers of the agent, as far as the pages read them. tests/dashboard/test_types.py checks each against its source.

export type Host = {
  id: string;
  name: string;
  version: string;
  state: "ready" | "not ready" | "held down" | "witness" | "full member" | "engine down" | "suspect" | "dead" | "left";
  shut_down: boolean;
  availability: "active" | "pause" | "drain";
  address: string;
  path: string;
  kith: string;
  docker: string;
  docker_error: string;
  architecture: string;
  cpus: number;
  labels: string[];
};

export type Service = {
  id: string;
  name: string;
  stack: string;
  version: string;
  mode: "replicated" | "global" | "replicated-job" | "global-job";
  image: string;
  state: "up" | "starting" | "updating" | "degraded" | "down" | "stopped" | "completed" | "scheduled";
  reason: string;
  running: number;
  desired: number;
  completed: number;
  total: number;
  hosts: string[];
  ports: { published: number; target: number; protocol: string; addresses: string[] }[];
  mounts: boolean;
  has_previous: boolean;
  rollout: { state: string; message: string; done: number } | null;
};

export type Task = {
  id: string;
  service: string;
  /** Null in a global service. */
  slot: number | null;
  /** An id; empty while it has no host. */
  host: string;
  state: string;
  wanted: boolean;
  since: number;
  error: string;
};

/** `summary`: the `text` in the words of a Docker user. */
export type ClusterEvent = { at: number; type: string; action: string; text: string; summary: string };

/** `down_ms` is null while it is down, and 0 if it has only lost writes. */
export type Outage = {
  name: string;
  down_ms: number | null;
  at_least: boolean;
  ran_on: string;
  began_ms: number;
  loss: "none" | "at_most" | "unknown";
  no_commit: boolean;
  loss_text: string;
};

/** A row of `GET /kith/v1/history`. */
export type Incident = {
  id: string;
  began_ms: number;
  ended_ms: number | null;
  planned: boolean;
  summary: string;
  outages: Outage[];
};

export type Symptom = { code: string; text: string; output: string; service: string; project: string };

/** See report/fault.h. `host` is the id of a host that has failed, or empty. */
export type Cause = {
  key: string;
  code: string;
  host: string;
  services: string[];
  symptoms: Symptom[];
};

/** Times are in RFC 3339. */
export type Snapshot = {
  project: string;
  id: string;
  last_success: string | null;
  next: string | null;
  failed: boolean;
  left_out: string[];
};
/** A row of `GET /kith/v1/snapshots`. `has` and `lacks` name the projects of a protected host. */
export type StoredSnapshot = {
  id: string;
  project: string;
  time: string;
  kind: "scheduled" | "manual" | "deploy";
  good: boolean;
  gaps: boolean;
  has: string[];
  lacks: string[];
  own: boolean;
  bytes: number;
};
/** See kept_list.h. `rows` is null until a request has succeeded. */
export type Kept<T> = { source: string; rows: T[] | null; read_ms: number; reading: boolean; error: string };
/** `member`: one project of the protected host `project`. */
export type PointRange = {
  project: string;
  member: string;
  of_host: boolean;
  points: number;
  oldest_ms: number;
  newest_ms: number;
  hosts: string[];
};
/** `GET /kith/v1/points`. `silent`: why a host's points are not known, by its name. */
export type Points = { projects: PointRange[]; silent: Record<string, string> };
/** A row of `POST /kith/v1/updates`. */
export type ImageUse = {
  project: string;
  service: string;
  image: string;
  state: "current" | "newer" | "digest" | "build" | "unknown";
  error: string;
};
export type Run = { started: string | null; ended: string | null; outcome: string; node: string };
export type Schedule = {
  service: string;
  schedule: string;
  timezone: string;
  running: Run | null;
  last: Run | null;
  next: string | null;
  overdue: string | null;
};

/** `GET /kith/v1/unattended` */
export type Unattended = {
  alert_receivers: number;
  snapshot_state: "off" | "active" | "paused" | "unconfirmed";
  snapshots: Snapshot[];
  schedules: Schedule[];
  problems: Symptom[];
};

export type AnonymousVolume = { name: string; owner: string; target: string };

export type State = {
  build: string;
  cluster: string;
  self: string;
  /** Whether a host is protected in place. */
  protects: boolean;
  causes: Cause[];
  unattended: Unattended;
  events: ClusterEvent[];
  hosts: Host[];
  services: Service[];
  tasks: Task[];
  anonymous: AnonymousVolume[];
};

export type Drill = {
  step: "leaving" | "checking_standby" | "returning" | "checking_home" | "done";
  result: "running" | "passed" | "failed";
  from: string;
  to: string;
  started_ms: number;
  ended_ms: number | null;
  outage_there_ms: number | null;
  outage_back_ms: number | null;
  error: string;
  summary: string;
};

export type Protection = "off" | "protected" | "manual" | "syncing" | "at_risk" | "stopped" | "down";

export type Operation = {
  id: string;
  kind: string;
  state: "running" | "undoing" | "finished" | "undone" | "interrupted" | "failed";
  summary: string;
  error: string;
  started_ms: number;
};

/** A row of `GET /kith/v1/projects`. Hosts are names. */
export type Project = {
  name: string;
  services: string[];
  protection: Protection;
  /** It is not protected, and has no data to protect. */
  stateless: boolean;
  summary: string;
  address: string;
  primary: string;
  standbys: string[];
  lag_ms: number | null;
  copying: { read_bytes: number; total_bytes: number } | null;
  shares_with: string[];
  objections: { code: string; text: string }[];
  excluded: string[];
  directory: string;
  drill: Drill | null;
  backlog: { text: string } | null;
  sync: SyncAnswer | null;
  away: string;
  operation: Operation | null;
  /** Of a protected host, and of each of its projects: the name of the former. */
  unit: string;
};

/** `text`: why a project is asynchronous, with the fix. */
export type SyncAnswer = { synchronous: boolean; cause: string; text: string };

// projects/hosts/protected_host.h explains the fields of these.

export type ContainerPort = { protocol: string; address: string; published: number; target: number };

export type ProtectedContainer = {
  name: string;
  id: string;
  service: string;
  image: string;
  state: string;
  health: "" | "healthy" | "unhealthy" | "starting";
  status: string;
  ports: ContainerPort[];
  proxy_labels: Record<string, string>;
  failure: string;
};

export type HostFinding = { code: string; text: string; passing: boolean };

export type ProtectedProject = {
  name: string;
  folder: string;
  state: "" | "up" | "degraded" | "starting" | "moving" | "stopped" | "down";
  protection: Protection;
  fate: "" | "protected" | "first_copy" | "too_old" | "unfit" | "held" | "left";
  host: string;
  behind: string;
  lag_ms: number | null;
  backlog: string;
  findings: HostFinding[];
  stopped: string[];
  containers: ProtectedContainer[];
  data: string[];
  sync: SyncAnswer | null;
};

export type LastFailover = { from: string; to: string; at_ms: number; lost_ms: number | null; current: boolean };

export type ProtectedHost = {
  name: string;
  service: string;
  home: string;
  runs_on: string;
  standbys: string[];
  address: string;
  state: "up" | "starting" | "moving" | "stopped" | "down";
  protection: Protection;
  lost_host: string;
  story: string;
  outlook: string;
  risks: HostFinding[];
  last_failover: LastFailover | null;
  operation: string;
  excluded: string[];
  projects: ProtectedProject[];
};

export type MovePreview = { warnings: string[]; leaves: string[]; discards: boolean; version: string };

/** By host id. */
export type Primaries = Record<string, Project[] | { error: string }>;

/** A container outside kith on a service's data. */
export type Writer = { fault: boolean; text: string };

export type Risk = { survival: "degraded" | "unknown" | "loses_data" | "no"; hosts: string[]; reason: string };
/** By service id. */
export type Risks = Record<string, Risk>;

export type ServiceDetail = { spec: string; previous: { image: string; replicas: number } | null; tasks: Task[] };

export type Fate = {
  service: string;
  slot: number | null;
  kind: "moves" | "unknown" | "moves_without_data" | "ends" | "waits";
  to: string;
  reason: string;
};

export type Share = { used: number; total: number };
export type HostUsage = {
  id: string;
  name: string;
  cpu: Share | null;
  memory: Share | null;
  disk: Share | null;
  error?: string;
};
export type Consumption = {
  name: string;
  project?: string;
  hosts?: string[];
  cpu_cores: number | null;
  memory_bytes: number | null;
};
/** Its lists of projects and services begin with the largest use of memory. */
export type Stats = {
  hosts: (HostUsage & { services: Consumption[] })[];
  projects: Consumption[];
  services: Consumption[];
};

export type VolumeRow = {
  name: string;
  node: string;
  node_id: string;
  reachable: boolean;
  bytes: number | null;
  bytes_partial: boolean;
  services: string[];
  containers: string[];
  role: "primary" | "standby" | "incomplete" | "old" | "kept" | null;
  lag_ms: number | null;
  orphan: boolean;
  kept_reason: string | null;
  projects: string[];
};
export type UncheckedHost = { node: string; why: string };
export type VolumeList = { volumes: VolumeRow[]; unchecked: UncheckedHost[] };

export type MoveBegun = {
  slot: string;
  node: string;
  home?: string;
  with?: string[];
  data?: { move: number; age_ms?: number };
};
export type MoveProgress = {
  move: number;
  node?: string;
  state?: "copying" | "stopping" | "switching" | "done" | "ended";
  error?: string;
  total_bytes?: number;
  read_bytes?: number;
};
