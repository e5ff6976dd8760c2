/// Tells other nodes of this node's subscriptions. Called on the thread of the subscription's shard.
protocol RouteAdvertiser: AnyObject {
    /// - Returns: the addition to this node's routes that the subscription needs; nil if all other nodes have it.
    @discardableResult
    func advertise(_ subscription: Subscription, isPresent: Bool) -> UInt64?
    /// The subscription's session has changed.
    func advertiseAgain(_ subscription: Subscription)
}
