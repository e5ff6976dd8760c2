package import Archive
package import Control

/// What happened to one message, from the archive and from the queues of all nodes.
package struct MessageTrace: ControlMessage {
    package struct Step: ControlMessage {
        package enum Stage: String, ControlMessage, CaseIterable { case received, rule, sink, subscriber }

        package var stage: Stage
        /// Milliseconds since 1970; nil for what is the case at present.
        package var time: Int64?
        package var node: String
        /// A client, a rule or an action; empty if the step concerns all subscribers.
        package var subject: String
        package var outcome: String
        package var detail = ""
        /// Of a rule's step: the rule set that saw the message.
        package var generation: Int?
        /// Of a rule's step: its SQL is another one at present, or it has been removed.
        package var changed: Bool?
        /// Of an action's step, like the next three: the rule that made the row.
        package var rule: String?
        /// The row's `webhook-id`.
        package var delivery: String?
        package var attempts: Int?
        /// Of the receiver's response.
        package var status: Int?
        /// The id of the message that was republished, or that this one was made of.
        package var message: String?
        /// Of a delayed message: when it is due or was published, in milliseconds since 1970.
        package var until: Int64?
        /// A code for the detail, where that is a sentence. Later versions may have others.
        package var cause: String?
        /// Of the step of a rule's state, and of an action's step if the message is in several rows of that rule.
        package var state: State?
        /// Of an invalid payload: its failing path and the reason, for a caller who may see payloads.
        package var fault: String?

        package struct State: ControlMessage {
            /// Of the window, in milliseconds since 1970.
            package var start: Int64?
            package var end: Int64?
            /// The number of windows that the step is about, if the message is in several.
            package var windows: Int?
            /// Of an alarm's row: `firing`, `reminder` or `resolved`.
            package var alert: String?
            /// What ended the window or the alarm: `message`, `expired`, `forgotten` or `rule_changed`.
            package var ending: String?
            /// Of the filter that held the row back, or of the error.
            package var name: String?
        }
    }

    package var id: String
    package var topic: String?
    /// Of a typed topic, for a caller who may see payloads.
    package var payloadDecoded: DecodedPayload?
    package var steps: [Step] = []
    /// What was not recorded, and how to record it.
    package var notes: [String] = []
    package var missingNodes: [String] = []
    package var gaps: [ArchiveGap] = []
    /// What the archives were not recording at its time. ``notes`` has its sentences too.
    package var coverage: [CoverageGap]?
    /// Whether the rules' results are from the archive. Otherwise the active rules were evaluated again.
    package var recorded: Bool?
    /// The rules that could not be evaluated for the message; nil if its rules are unknown.
    package var skippedRules: [String]?
    /// From one node to the one that was asked.
    var queues: [QueueState]?
    /// From one node to the one that was asked.
    var presence: MessagePresence?

    /// An action that has undelivered rows on a node.
    struct QueueState: ControlMessage {
        var action: String
        /// The rules that have made those rows.
        var rules: [String] = []
        /// When the oldest was queued, in milliseconds since 1970; nil if that is not known.
        var oldest: Int64?
        /// Why they are not sent.
        var reason: String?
    }
}
