// The API's records for sources, authenticators, authorizers, listeners and delayed messages.

/** What `?nodes=all` answers. */
interface Gathered<Value> {
  answers: { node: string; value: Value }[];
  failures: { node: string }[];
}

interface SourceRecord {
  id: string;
  status: "connected" | "connecting" | "disconnected" | "stopped" | "standby";
  status_reason: string | null;
  received: number;
  dropped?: number;
  sessions_lost?: number;
  rate?: number;
  rules: string[];
}
/** A source with its state in the whole cluster. */
interface SourceSummary {
  object: StoredObject;
  connector?: StoredObject;
  state: "disconnected" | "connecting" | "unknown" | "connected" | "unread" | "disabled";
  /** The node that subscribes, or tries to. */
  subscriber?: SourceRecord & { node: string };
  nodes: (SourceRecord & { node: string })[];
  rules: string[];
}

type ChainKind = "authentication" | "authorization";
interface ChainType {
  id: string;
  fields: FormKey[];
}
interface Decider {
  id: string;
  problem?: string;
  row_problem?: string;
  allowed: number;
  denied: number;
  unmatched: number;
  rates: { current: number };
}
interface ChainEntry {
  id: string;
  /** Absent for a listener's own. */
  definition?: Definition;
  isEnabled: boolean;
  isFromFile: boolean;
  /** Of the nodes that run it. */
  reports: (Decider & { node: string })[];
}
/** The entries that some nodes ask, in their order. */
interface Chain {
  /** Set for a listener's own. */
  listener?: string;
  nodes: string[];
  entries: ChainEntry[];
}
interface Chains {
  kind: ChainKind;
  /** One, unless the nodes differ. */
  shared: Chain[];
  ofListeners: Chain[];
  /** The nodes that have not answered. */
  missing: string[];
}
interface LoginDecision {
  allowed: boolean;
  reason?: string;
  is_anonymous: boolean;
  is_superuser: boolean;
  steps: { id: string; answer: "allow" | "deny" | "ignore"; problem?: string }[];
}

interface ListenerDetails {
  proxy_protocol: "on" | "auto" | "off";
  needs_client_certificate: boolean;
  websocket_path?: string;
  may_be_open: boolean;
  certificate_expires_at?: string;
  public_urls?: string[];
  public_certificate?: { file: string; subject?: string; expires_at?: string; problem?: string };
}
interface NodeListener {
  node: string;
  bind: string;
  status: ListenerStatus;
  /** Absent in a summary by type, and so are the details. */
  login?: NodeLogin;
  details?: ListenerDetails;
}

interface DelayedMessage {
  msgid: string;
  node: string;
  topic: string;
  qos: number;
  retain: boolean;
  payload_bytes: number;
  from_clientid: string | null;
  expected_at: string;
  delayed_remaining: number;
}
