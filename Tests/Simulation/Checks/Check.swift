/// What a history can violate. The raw values are stable: the list of known failures refers to them.
enum Check: String, CaseIterable {
    // The history itself.
    case noProgress = "no-progress"
    case notRepeatable = "not-repeatable"
    /// An assertion failed, or the process trapped.
    case crash
    case endlessLoop = "endless-loop"
    /// The simulation's own rules or data were not accepted.
    case setup
    /// A scripted scenario expected something else.
    case scenario
    case protocolError = "protocol-error"

    // The operator's commands.
    case commandHangs = "command-hangs"
    case joinStuck = "join-stuck"
    case leaveStuck = "leave-stuck"
    case clusterUnsettled = "cluster-unsettled"
    case storesDiffer = "stores-differ"
    case alarmStays = "alarm-stays"
    /// The session log has lost a voter that is still a member.
    case voterRemoved = "voter-removed"

    // Messages and sessions.
    case messageLost = "message-lost"
    case messageDuplicated = "message-duplicated"
    case qos0Duplicated = "qos0-duplicated"
    case messageOrder = "message-order"
    case sessionLost = "session-lost"
    case cleanMessageLost = "clean-message-lost"
    /// A message that another node got after the SUBACK did not reach a clean subscriber.
    case subackWithoutRoute = "suback-without-route"
    case retainedMissing = "retained-missing"
    case retainedWrong = "retained-wrong"
    case delayedLost = "delayed-lost"
    case delayedEarly = "delayed-early"
    case delayedDuplicated = "delayed-duplicated"
    case republishLost = "republish-lost"
    case republishDuplicated = "republish-duplicated"
    case willLost = "will-lost"
    case willUnexpected = "will-unexpected"
    case willOverwritesRetained = "will-overwrites-retained"
    case banIgnored = "ban-ignored"
    case banUnexpected = "ban-unexpected"
    /// `message.dropped` was raised for a message that its only subscriber got.
    case dropUntrue = "drop-untrue"

    // Presence.
    /// The last event that a receiver has got about a client is not true.
    case presenceWrong = "presence-wrong"
    /// An event of a connection has arrived between the start and the end of a later one.
    case presenceOrder = "presence-order"
    case presenceEndMissing = "presence-end-missing"
    case presenceEndRepeated = "presence-end-repeated"
    case takeoverUntrue = "takeover-untrue"
    /// A node has refused a device's retained `online`, and keeps it connected.
    case onlineRefused = "online-refused"
    case onlineNotRetained = "online-not-retained"

    // Rows and the rules' state.
    case rowLost = "row-lost"
    case rowMisdirected = "row-misdirected"
    case rowOrder = "row-order"
    case rowTwoIDs = "row-two-ids"
    /// Without a fault, two nodes had requests with replicated rows of one key in flight.
    case keyTwoSenders = "key-two-senders"
    /// A row was sent again in a batch with other rows, and so with another id.
    case batchRegrouped = "batch-regrouped"
    case pauseIgnored = "pause-ignored"
    case deadLetterUnjustified = "dead-letter-unjustified"
    case inputLost = "input-lost"
    case inputCountedTwice = "input-counted-twice"
    case resultTwoIDs = "result-two-ids"
    case resultWrong = "result-wrong"
    /// A running total has restarted, or has lost an increment.
    case totalBroken = "total-broken"
    /// A key's `firing` and `resolved` rows do not alternate.
    case alertOrder = "alert-order"
    case alertMissing = "alert-missing"
    case alertEndedEarly = "alert-ended-early"
    case alertWithoutEnd = "alert-without-end"

    // Bounds and progress.
    case boundExceeded = "bound-exceeded"
    case droppedBelowBound = "dropped-below-bound"
    /// Without a fault, a message was refused although its action's queue was far below its share of the budget.
    case refusedBelowShare = "refused-below-share"
    case dropNotCounted = "drop-not-counted"
    /// A slow client or receiver stopped the others.
    case slowStopsOthers = "slow-stops-others"
    /// An action sends no requests, although its rows are acknowledged.
    case rowsStalled = "rows-stalled"

    // What a node says of itself.
    case readyCannotServe = "ready-cannot-serve"
    case readyWithoutLink = "ready-without-link"
    case readyWithOldRules = "ready-with-old-rules"
    case readyWithWrongClock = "ready-with-wrong-clock"
    case unfitWithoutFault = "unfit-without-fault"
    case allUnfit = "all-unfit"
    /// No node acknowledges, and one says `serving`.
    case servingWithoutQuorum = "serving-without-quorum"
    case statusLeader = "status-leader"
    case statusVoters = "status-voters"
    case statusQuorum = "status-quorum"
    case statusAlive = "status-alive"
    /// It advises `cluster recover` while it can reach a leader.
    case statusAdvice = "status-advice"
    case statusLag = "status-lag"
    case statusCounters = "status-counters"
    case alarmMissing = "alarm-missing"
}

struct Violation: Error, CustomStringConvertible {
    let check: Check
    /// Simulated milliseconds.
    let time: Int64
    let detail: String

    var description: String { "[\(check.rawValue)] after \(time) ms: \(detail)" }
}
