// The parts of the REST API's responses that the dashboard reads. Times are milliseconds since 1970.

type Child = Node | string | number | null | undefined | false | Child[];
type Query = Record<string, string | number | boolean | null | undefined>;
type Tone = "good" | "warning" | "bad" | "neutral";
/** A rule, action or webhook, with the keys that it has in a rule file. */
type Definition = Record<string, any>;
/** An event's columns, and `event_type`. */
type Sample = Record<string, unknown>;

interface Page {
  root: HTMLElement;
  /** The path's segment after the screen's name. */
  id: string;
  query: URLSearchParams;
  /** Aborted when the user leaves. */
  signal: AbortSignal;
}

interface Listing<Item> {
  data: Item[];
  meta: { page?: number; limit?: number; count?: number; hasnext: boolean; cursor?: string; missing_nodes?: string[] };
}

interface Login {
  token: string;
  role: string;
  username: string;
}

interface Member {
  node: string;
  role: string;
  part: string;
  leader: boolean;
  alive: boolean;
  self: boolean;
  state: string;
  lag: number | null;
  address: string;
  version: string;
  /** Absent for a node that is down. */
  facts?: Facts;
}
interface Facts {
  age_ms: number;
  state: string;
  lag: number | null;
  session_lag: number | null;
  disk: string;
  sync_ms?: number;
  paused_ms?: number;
  clock_skew_ms: number | null;
  missing_inbound: string[];
  missing_outbound: string[];
  faults: { kind: string; message: string }[];
  suspended: string[];
}
interface NodeStatus {
  node: string;
  role: string;
  version: string;
  uptime_ms: number;
  connections: number;
  cpu_percent?: number | null;
  memory?: number | null;
  sessions: number;
  memory_total?: number | null;
  disk_free?: number | null;
  disk_total?: number | null;
  drain: { state: string; clients: number; sessions: number; moved: number };
  session_log?: { lag: number | null } | null;
}
interface Alarm {
  node: string;
  name: string;
  kind: string;
  subject?: string;
  message: string;
  cause: string;
  remedy: string;
  /** `objects` has at most ten lines of the form `KEY: CAUSE`. */
  details: { error?: string; reason?: string; objects?: string[] };
  activated: boolean;
  activate_at: string;
  duration: number;
}
interface Overview {
  node: string;
  version: string;
  /** The highest version of rules that all nodes know. */
  rule_version: number;
  missing_nodes?: string[];
  cluster: {
    name?: string;
    quorum?: boolean;
    voters?: number;
    nodes?: Member[];
    changes?: { node: string; intent: string; progress: string }[];
    advice?: string;
    missing_leader?: string;
    stopped_nodes: string[];
  };
  rates: Record<string, number>;
  connections: number;
  queued: number;
  oldest_age_ms?: number | null;
  dead_letters: number;
  is_backlog_known: boolean;
  archives: { name: string; retention: string; topics: string[] }[];
  streams: Stream[];
  alarms: Alarm[];
  nodes: NodeStatus[];
}
interface Stream {
  name: string;
  topics: string[];
}
type MonitorSample = Record<string, number>;

/** An entry of a rule's `actions`. */
type ActionItem = string | Definition;
interface ObjectKey {
  kind: string;
  type: string;
  name: string;
}
interface StoredObject extends ObjectKey {
  id: string;
  /** `file:line`; absent for an object that the API may change. */
  origin?: string;
  definition: Definition;
  /** Of its SQL and templates. */
  version?: number;
  revision?: string;
}
interface Edit {
  verb: "create" | "update" | "delete" | "enable" | "disable" | "rename" | "duplicate" | "share";
  key: ObjectKey;
  definition?: Definition;
  revision?: string;
  /** For `update`: the object as it was when the edit began. */
  base?: StoredObject;
  name?: string;
  index?: number;
}
interface Draft {
  isRestored: boolean;
  onKeep: (isChanged: boolean) => void;
  keep: () => void;
  discard: () => void;
}
interface BacklogEffect {
  name: string;
  effect: "changed" | "disabled" | "removed" | "resumed" | "draining";
  rows: number;
}
interface FormKey {
  name: string;
  kind: string;
  doc: string;
  aliases?: string[];
  choices?: string[];
  fields?: FormKey[];
  default?: string;
  required?: boolean;
  secret?: boolean;
  /** Shown at once; the others are folded. */
  main?: boolean;
  multiline?: boolean;
  /** It applies only while the key beside it has one of these values, or none. */
  only?: { key: string; values: string[]; default?: string };
}
interface ActionType {
  name: string;
  aliases: string[];
  title: string;
  summary: string;
  /** The key of a new inline action; absent if the type has no inline form. */
  inline?: string;
  offered: boolean;
  testable: boolean;
}
type Forms = Record<string, FormKey[]>;

type HealthState = "failing" | "degraded" | "paused" | "unknown" | "healthy" | "idle" | "disabled";
interface Health {
  state: HealthState;
  reason: string;
  message: string;
  /** The error behind the cause. */
  detail?: string;
  next: string | null;
  nodes?: string[];
  dead_letters?: number;
}
interface HealthSummary {
  rules: Record<string, number>;
  actions: Record<string, number>;
  listeners: Record<string, number>;
  subscribers: Record<string, number>;
  problems: { kind: "rule" | "action" | "listener"; id: string; health: Health }[];
  missing_nodes: string[];
}
interface Queue {
  kind: "action" | "rule" | "session" | "broadcast";
  id: string;
  node: string | null;
  rows: number;
  dead_letters: number;
  bytes: number;
  capacity_bytes: number | null;
  oldest_age_ms: number | null;
  growth_bytes_per_second: number | null;
  full_in_ms: number | null;
}
interface QueueList {
  queues: Queue[];
  sessions: { count: number; messages: number } | null;
  budgets: { node: string; free_bytes: number | null; free_rows: number | null }[];
  missing_nodes: string[];
}
interface Rule {
  id: string;
  health: Health;
  kind: string;
  object_name: string;
  description: string;
  sql: string;
  from: string[];
  enable: boolean;
  actions: ActionItem[];
  sinks: string[];
  origin: string;
  problems: string[];
  revision: string;
  metrics: Record<string, number>;
  rate: number;
  last_error?: { at: number; error: string; message: string; clientid?: string; topic?: string } | null;
  last_unusable?: { at: number; message: string; topic?: string } | null;
  warnings?: string[];
  state_kind?: string;
  version?: number;
}
interface RuleStateKey {
  key: string;
  status: string;
  since: number | null;
  due: number | null;
  values: unknown;
}
interface RuleState {
  kind: string;
  problem: string | null;
  keys: number;
  bytes: number;
  open_windows: number;
  pending: number;
  firing: number;
  queued_bytes: number;
  rejected: Record<string, number>;
  entries: RuleStateKey[];
}
interface RuleEvent {
  event: string;
  topic: string | null;
  columns: string[];
  example: Sample;
}
interface RuleFunction {
  name: string;
  signature: string;
  doc: string;
}
interface Generation {
  generation: number;
  time: number;
  by: string;
  added: string[];
  changed: string[];
  removed: string[];
}
interface Diagnostic {
  severity: string;
  code: string;
  message: string;
  hint?: string | null;
  line: number;
  column: number;
  start: number;
  end: number;
}
interface HTTPRequest {
  action?: string;
  method: string;
  url: string;
  headers: Record<string, string>;
  body: string | null;
  body_encoding: string;
}
interface Preview {
  diagnostics: Diagnostic[];
  problems: string[];
  rows: string[];
  row_times: number[];
  reason?: string | null;
  message?: string | null;
  row?: unknown;
  requests: HTTPRequest[];
  published: { topic: string; payload: string; format?: string; qos: number; retain: boolean }[];
  lines: { action: string; path: string; text: string }[];
  warnings: { action?: string; code: string; message: string }[];
  unrendered: { action: string; reason: string }[];
  yaml: string;
}
interface ArchiveTrial {
  read: number;
  passed: number;
  filtered: number;
  failed: number;
  first_error?: string | null;
  complete: boolean;
  changed?: number | null;
  changes: { id: string; topic: string; before: string[]; after: string[] }[];
  missing_nodes?: string[];
  coverage?: CoverageGap[];
}

interface Sink {
  id: string;
  health: Health;
  type: string;
  name: string;
  webhook?: string | null;
  origin: string;
  url?: string | null;
  rules: string[];
  topics: string[];
  status: string;
  status_reason?: string | null;
  enable?: boolean;
  paused: boolean;
  problems: string[];
  queued: number;
  oldest_age_ms?: number | null;
  next_attempt_ms?: number | null;
  success: number;
  unaffected?: number | null;
  failed: number;
  dropped: number;
  rate: number;
  delivered_rate: number;
  p50_ms?: number | null;
  p99_ms?: number | null;
  dead_letters: number;
  senders?: string[] | null;
}
interface Attempt {
  at: number;
  id: string;
  message_id: string | null;
  node: string;
  topic?: string | null;
  clientid?: string | null;
  rows: number;
  attempt: number;
  status: number | null;
  outcome: string;
  error: string | null;
  location: string | null;
  response: string;
  timings_ms: Record<string, number>;
  request?: HTTPRequest | null;
  request_truncated?: boolean;
}
interface DeadLetterGroup {
  node: string;
  /** Of a group that is merged from several nodes: each node's own. */
  parts?: DeadLetterGroup[];
  sink: string;
  sink_name: string;
  cause: string;
  count: number;
  first_at: number;
  last_at: number;
  error: string;
  response: string;
}
interface DeadLetter {
  number: number;
  node: string;
  id: string;
  message_id: string | null;
  at: number;
  sink: string;
  cause: string;
  error: string;
  attempts: number;
  status: number | null;
  response: string;
  request: HTTPRequest;
}

interface DecodedPayload {
  declaration: string;
  format: string;
  message?: string;
  json?: string;
  truncated?: boolean;
  base64?: boolean;
  redacted?: boolean;
  error?: string;
}
interface WithPayload {
  payload?: string;
  payload_encoding?: string;
  payload_decoded?: DecodedPayload;
}
interface ArchiveRow extends WithPayload {
  timestamp: number;
  id: string;
  event: string;
  clientid: string;
  username: string;
  peerhost: string;
  topic: string;
  qos: number;
  retain: boolean;
  reason: string;
  detail?: string;
  node: string;
}
interface ArchivePage {
  data: ArchiveRow[];
  meta: {
    hasnext: boolean;
    cursor?: string;
    damage: string[];
    warnings: string[];
    missing_nodes: string[];
    gaps: ArchiveGap[];
    coverage?: CoverageGap[];
    since?: number;
    until?: number;
    statistics: { files?: number; files_done?: number };
  };
}
interface PastRequest {
  at: number;
  node: string;
  message_id: string;
  outcome: string;
  attempts: number;
  status: number | null;
  detail: string;
}
interface PastRequests {
  data: PastRequest[];
  recording: { extent: "all" | "some" | "none"; topics: string[] };
  meta: ArchivePage["meta"];
}
interface ArchiveGap {
  node: string;
  cause: "no_copy" | "not_handed_over";
  since: number;
  until?: number;
}
interface CoverageGap {
  cause: string;
  message: string;
  archive?: string;
  nodes?: string[];
  since?: number;
  until?: number;
  periods?: number;
  count?: number;
  event?: string;
  topic?: string;
  recorded?: string[];
  detail?: string;
}
interface ArchiveStats {
  data: { timestamp: number; messages: number; bytes: number }[];
  meta: ArchivePage["meta"];
}
interface LiveMessage extends WithPayload {
  id: string;
  topic: string;
  clientid?: string;
  qos: number;
  retain: boolean;
  timestamp: number;
  payload: string;
  payload_encoding: string;
}
interface Job {
  id: string;
  state: string;
  replayed: number;
  skipped: number;
  unmatched?: number;
  filtered?: number;
  failures?: { count: number };
  dropped?: number;
  redacted?: number;
  error?: string;
  notes: string[];
  target?: string;
  resumable?: boolean;
  backfill?: { results: number };
}
interface PayloadReport {
  payloads: PayloadCheck[];
  missing_nodes: string[];
}
interface PayloadCheck {
  id: string;
  name: string;
  kind: string;
  topics: string[];
  format?: string;
  schema?: string;
  message?: string;
  on_invalid: string;
  checked: number;
  invalid: number;
  rejected: number;
  latest_errors: PayloadError[];
}
interface Transformation {
  name: string;
  description: string;
  enable: boolean;
  origin: string;
  topics: string[];
  failure_action: string;
  /** Masked for a viewer. */
  operations: { key: string; value: string }[] | string;
}
interface PayloadError {
  at: number;
  message_id: string;
  topic: string;
  clientid: string;
  path?: string;
  reason?: string;
  offset?: number;
}
interface TraceStep {
  stage: string;
  time?: number;
  node: string;
  subject: string;
  outcome: string;
  detail: string;
  generation?: number;
  changed?: boolean;
  message?: string;
  until?: number;
  cause?: string;
  state?: TraceState;
  fault?: string;
}
interface TraceState {
  start?: number;
  end?: number;
  windows?: number;
  alert?: string;
  ending?: string;
  name?: string;
}
interface Trace {
  recorded?: boolean;
  gaps: ArchiveGap[];
  coverage?: CoverageGap[];
  id: string;
  topic?: string;
  steps: TraceStep[];
  skipped_rules?: string[];
  notes: string[];
  missing_nodes: string[];
}

interface Refusal {
  at: number;
  peer: string;
  clientid?: string;
  username?: string;
  topic?: string;
  detail?: string;
}
interface RefusalRecord {
  cause: string;
  message: string;
  count: number;
  latest: Refusal[];
}
interface MQTTClient {
  refusals: RefusalRecord[];
  "recv_msg.denied": number;
  clientid: string;
  health: Health;
  username: string | null;
  node: string;
  connected: boolean;
  ip_address: string;
  port: number;
  listener: string | null;
  proto_ver: number;
  keepalive: number;
  clean_start: boolean;
  expiry_interval: number;
  connected_at: string;
  subscriptions_cnt: number;
  inflight_cnt: number;
  mqueue_len: number;
  mqueue_dropped: number;
  recv_msg: number;
  send_msg: number;
  recv_oct: number;
  send_oct: number;
  "send_msg.dropped": number;
}
interface Subscription {
  clientid: string;
  node: string;
  topic: string;
  qos: number;
}
interface RetainedMessage {
  msgid: string;
  topic: string;
  qos: number;
  publish_at: string;
  from_clientid?: string;
}

interface MQTTUser {
  user_id: string;
  is_superuser: boolean;
}
interface AccessList {
  username?: string;
  clientid?: string;
  rules: Definition[];
  warnings?: IdentityWarning[];
}
interface IdentityWarning {
  source: string;
  rule?: number;
  listeners: string[];
  name: "clientid" | "username";
  needs_login: boolean;
  has_alternative: boolean;
  settings: string[];
}
interface AccessDecision {
  allowed: boolean;
  source: string;
  failed: boolean;
  subject_kind: string | null;
  subject: string | null;
  rule_number: number | null;
  rule: Definition | null;
  error?: string;
  from_session: boolean;
  username: string | null;
}
interface Ban {
  as: string;
  who: string;
  by: string;
  reason: string;
  until: string;
}

interface ListenerStatus {
  running: boolean;
  current_connections: number;
  max_connections: number | string;
}
interface NodeLogin {
  state: "required" | "open" | "closed";
  reason: string;
  authenticators: string[];
  clients_without_login: number;
}
interface Listener {
  id: string;
  health: Health;
  type: string;
  bind: string;
  status: ListenerStatus;
  login: { state: NodeLogin["state"] | "unknown"; unknown_nodes: string[] };
  refusals: { causes: RefusalRecord[]; unknown_nodes: string[] };
  node_status: NodeListener[];
}
interface AuditEntry {
  time: string;
  node: string;
  operation: string;
  target: string;
  caller: string;
  address: string;
  result: string;
}
interface APIKey {
  name: string;
  api_key: string;
  api_secret?: string;
  role: string;
  enable: boolean;
  desc: string;
  expired: boolean;
  expired_at: string;
}
interface Account {
  username: string;
  role: string;
  description: string;
}
