/// What some of many histories must reach, or their checks would pass without having tested it.
enum Situation: String, CaseIterable {
    /// Two cores had requests of one webhook in flight.
    case dividedQueue = "divided-queue"
    /// A key went from one core to another, while a third kept its keys.
    case movedPartition = "moved-partition"
    case pausedWebhook = "paused-webhook"
    case restartedCluster = "restarted-cluster"
    /// The presence webhook got a `node_down`.
    case connectionEndedWithNode = "connection-ended-with-node"
    /// A clean subscriber got another node's message seconds after its acknowledgement.
    case messageOutlastedOutage = "message-outlasted-outage"
    /// An action's queue and a session's queue were at their shares of the budget.
    case exhaustedBudget = "exhausted-budget"
}
