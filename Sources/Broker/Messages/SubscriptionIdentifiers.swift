/// The identifiers of the subscriptions that a message matched, mostly none or one, and the shared group by which it
/// came. [MQTT-3.3.4-3] [MQTT-3.3.4-4] [MQTT-3.3.4-5] Goes with the message into the session's queue and window.
struct SubscriptionIdentifiers {
    var first: UInt32 = 0
    /// ``SharedGroup/number``; 0 when the session subscribes for itself. A number, since it is copied with each message.
    var sharedGroup: UInt32 = 0
    var others: [UInt32]?

    /// Each once: libmosquitto, and so `mosquitto_sub` with one identifier for several filters, drops a connection that repeats it.
    mutating func add(_ identifier: UInt32) {
        guard identifier != 0, identifier != first, others?.contains(identifier) != true else { return }
        if first == 0 { first = identifier } else { others = (others ?? []) + [identifier] }
    }

    mutating func add(_ identifiers: SubscriptionIdentifiers) {
        add(identifiers.first)
        for identifier in identifiers.others ?? [] { add(identifier) }
    }
}
