// The flow view.

interface FlowData {
  rules: Listing<Rule>;
  sinks: Listing<Sink>;
  sources: Listing<SourceSummary>;
}

interface FlowBox {
  /** Such as `rule:alerts`; unique among all boxes. */
  id: string;
  column: "input" | "rule" | "action";
  icon: import("../../components/icon.js").IconName;
  /** Its kind in words. */
  kind: string;
  name: string;
  url?: string;
  /** Shown unless it has a problem. */
  detail?: string;
  /** Topics and events have none, nor has a republish unless its rule's verdict is about it. */
  health?: Health;
  /** Replaces the name of the health's state. */
  stateLabel?: string;
  /** What enters it per second; null if that is unknown, and absent for an input. */
  rate?: number | null;
  counters?: [string, Child][];
  /** Of a topic. */
  filter?: string;
  /** An edge from an action is a republish that comes back into the rules. */
  next: FlowBox[];
  previous: FlowBox[];
}

/** A box on the screen. A phone repeats a box for each of its rules. */
interface FlowPlace {
  key: string;
  box: FlowBox;
  isFirstOfGroup: boolean;
}
interface FlowLayout {
  places: FlowPlace[];
  edges: { from: FlowPlace; to: FlowPlace }[];
}
