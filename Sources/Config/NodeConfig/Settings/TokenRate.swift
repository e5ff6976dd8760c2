import ConfigSchema

/// A rate in a token bucket's units.
package struct TokenRate: Sendable, Equatable {
    /// Tokens that a full bucket holds.
    package var burst: Double
    package var perMillisecond: Double

    package init(burst: Double, perMillisecond: Double) {
        self.burst = burst
        self.perMillisecond = perMillisecond
    }

    /// Nil for no limit.
    init?(_ limit: Limit<Rate>) {
        guard let rate = limit.finite else { return nil }
        self.init(burst: Double(rate.count), perMillisecond: rate.perSecond / 1000)
    }
}

/// How much may be received: from one client, or from all of a listener together.
package struct ReceiveRates: Sendable {
    package var messages: TokenRate?
    package var bytes: TokenRate?

    init(messages: Limit<Rate>, bytes: Limit<Rate>) {
        self.messages = TokenRate(messages)
        self.bytes = TokenRate(bytes)
    }
}
