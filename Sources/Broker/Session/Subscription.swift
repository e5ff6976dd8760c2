import Synchronization
import Topics

/// One session's subscription to one filter. Immutable but for the group's number, which the router sets.
final class Subscription: Sendable {
    let session: Session
    let filter: String
    let shared: SharedFilter?
    let options: DeliveryOptions
    /// The shared group's number, 0 without one; set when the router takes the subscription in.
    let sharedGroup = Atomic<UInt32>(0)
    /// How the other nodes count it; see ``NodeLinks``. Written by the session's shard.
    let advertised = Atomic<UInt8>(0)

    /// The filter that the client needs the right for: as it asked, before rewriting; nil for an automatic one.
    let claim: String?
    /// The claim of a subscription that an operator made, which needs no right.
    static let noClaim = ""

    /// Set if it reads a stream. It is not routed then, and its ``filter`` is as the client has written it.
    let stream: StreamSubscription?

    /// - Parameter claim: nil for the filter itself.
    init(
        session: Session, filter: String, options: DeliveryOptions, claim: String? = nil, isAutomatic: Bool = false,
        stream: StreamSubscription? = nil
    ) {
        self.session = session
        self.stream = stream
        self.filter = filter
        shared = SharedFilter(filter)
        topicFilter = Self.topicFilter(of: filter)
        self.claim = isAutomatic ? nil : claim ?? topicFilter
        var options = options
        // A resumed stream is read again from a position, which cannot continue a QoS 2 flow.
        if stream != nil { options.qos = min(options.qos, 1) }
        self.options = options
    }

    /// The filter that topics are matched with: without `$share/group/` and `$exclusive/`.
    let topicFilter: String

    static func topicFilter(of filter: String) -> String {
        SharedFilter(filter)?.filter ?? ExclusiveFilter.inner(filter) ?? filter
    }
}

extension Subscription {
    var isExclusive: Bool { shared == nil && topicFilter.utf8.count != filter.utf8.count }
    /// Its QoS 1 and 2 messages come from the session log.
    var isStored: Bool { session.isStored && options.qos > 0 }
    var isToSystem: Bool { topicFilter.utf8.starts(with: "$SYS/".utf8) }
}

/// What a subscription asks for, in the form that the message path reads.
struct DeliveryOptions: BitwiseCopyable, Equatable {
    var qos: UInt8
    var noLocal = false
    var retainAsPublished = false
    /// 0, 1 or 2 as on the wire.
    var retainHandling: UInt8 = 0
    /// 0 when there is none.
    var subscriptionIdentifier: UInt32 = 0
}
