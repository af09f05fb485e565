// The types that several modules use, so that each need not import them. Only the type checker reads this file.

type Access = import("./static/js/access/allowed.js").Access;
type Bucket = import("./static/js/files/buckets.js").Bucket;
type Child = import("./static/js/element.js").Child;
type Context = import("./static/js/main.js").Context;
type Display = import("./static/js/activity/trace.js").Display;
type Draw = import("./static/js/keys/list_view.js").Draw;
type Entry = import("./static/js/files/listing.js").Entry;
type FolderMode = import("./static/js/router.js").FolderMode;
type Key = import("./static/js/access/grants.js").Key;
type Listed = import("./static/js/files/unchanged.js").Listed;
type May = import("./static/js/access/allowed.js").May;
type Order<T = any> = import("./static/js/operations/journal.js").Order<T>;
type PairKind = import("./static/js/files/pairs.js").PairKind;
type PickedFile = import("./static/js/transfers/picking.js").PickedFile;
type Provider = import("./static/js/providers/provider_form.js").Provider;
type Run = import("./static/js/operations/run.js").Run;
type Scope = import("./static/js/files/history/requests.js").Scope;
type Session = import("./static/js/session.js").Session;
type Transfers = import("./static/js/transfers/queue.js").Transfers;
type Update = import("./static/js/activity/trace_stream.js").Update;
type Version = import("./static/js/files/history/requests.js").Version;
type Versioning = import("./static/js/files/history/requests.js").Versioning;

// Long descriptions of responses stand here, because browsers would have to download them with a module.

/** One row of /v1/ring/status. */
interface NodeStatus {
  node: string; state: string; zone: string; weight: number;
  is_draining: boolean; started_unix_ms: number; partitions: number;
  share: number; bytes: number; clock_offset_ms: number;
  dead_bytes: number | null; disk_bytes: number | null; free_bytes: number | null;
  index_free_bytes?: number | null; saved_bytes?: number | null;
  round_trip_ms?: number | null; path?: string; path_problem?: string;
  is_refilling?: boolean; release?: string;
  down_since_unix_ms?: number; may_be_down_longer?: boolean;
  absence?: string; is_vacated?: boolean;
  transfers?: (import("./static/js/cluster/jobs.js").Transfer & { job: string })[];
  http: string; problem: string; machine?: string; disk?: string;
  /** Only a row that stands for a machine has this. */
  whole?: MachineStatus;
}

/** One of the machines in /v1/ring/status. */
interface MachineStatus {
  machine: string; zone: string; nodes: string[]; down: string[];
  is_draining: boolean; disks: number; share: number; bytes: number;
  disk_bytes: number; free_bytes: number;
}

/** One row of /v1/jobs. */
interface Job {
  name: string; state: string; is_paused: boolean; runs: number;
  items: number; mended: number; queued: number; bytes_per_s: number;
  bytes_per_s_max: number | null; last_error: string;
  phase: string; progress: number | null; left_s: number | null;
  finished_unix_ms: number | null; overdue_s: number | null;
}

/** One node in /v1/activity. Each list has one value per interval. */
interface NodeActivity {
  until_unix_ms: number[]; requests: number[]; errors: number[];
  received_bytes: number[]; sent_bytes: number[]; p50_ms: number[]; p99_ms: number[];
}
