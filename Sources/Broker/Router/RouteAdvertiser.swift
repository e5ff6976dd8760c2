/// Tells other nodes of this node's subscriptions. Called on the thread of the subscription's shard.
protocol RouteAdvertiser: AnyObject {
    func advertise(_ subscription: Subscription, isPresent: Bool)
    /// The subscription's session has changed.
    func advertiseAgain(_ subscription: Subscription)
}
