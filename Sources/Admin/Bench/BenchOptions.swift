package import MQTTClient
package import MQTTCodec

/// What a run does. Without publishers and subscribers it only holds `connections` open.
package struct BenchOptions: Sendable {
    package var endpoint: Endpoint
    package var client: ClientOptions
    package var connections = 0
    package var publishers: PublisherOptions?
    package var subscribers: SubscriberOptions?
    /// Between two connection attempts.
    package var connectInterval = Nanoseconds(0)
    /// Counted from the moment when all clients have connected; nil runs until the limit or an interrupt.
    package var duration: Nanoseconds?
    /// Messages to publish in total or, without publishers, to receive.
    package var limit: Int?
    /// How long the end of a run waits for an outstanding acknowledgement or delivery.
    package var drainTimeout = Nanoseconds(0)
    /// Whether the sessions that outlive the run's connections are removed after it.
    package var removesSessions = false
    /// The identifiers of the `connections`, in place of the template's.
    var clientIDs: [String] = []

    package init(endpoint: Endpoint, client: ClientOptions) {
        self.endpoint = endpoint
        self.client = client
    }

    /// A run that ends these clients' sessions by connecting with a clean start.
    package func removingSessions(of clientIDs: [String]) -> BenchOptions {
        var options = BenchOptions(endpoint: endpoint, client: client)
        options.client.connect.cleanStart = true
        options.client.connect.properties.sessionExpiryInterval = nil
        options.connections = clientIDs.count
        options.clientIDs = clientIDs
        options.duration = 0
        options.connectInterval = connectInterval
        return options
    }
}

package struct ClientOptions: Sendable {
    /// The CONNECT of every client. Its client identifier is a template with `%i`.
    package var connect: ConnectPacket

    package init(connect: ConnectPacket) { self.connect = connect }

    func identifier(_ number: Int) -> String { connect.clientID.replacing("%i", with: String(number)) }

    /// Fills in `%i`, `%c` and `%u` for the client of that number, which starts at 1.
    package func expand(_ template: String, number: Int) -> String {
        template.replacing("%i", with: String(number)).replacing("%c", with: identifier(number))
            .replacing("%u", with: connect.username ?? "")
    }
}

package struct PublisherOptions: Sendable {
    package enum Payload: Sendable {
        /// Starts with a ``Stamp`` if it is large enough for one.
        case generated(size: Int)
        case literal([UInt8])
    }

    package var count: Int
    package var topic: String
    package var qos: QoS
    package var payload = Payload.generated(size: 256)
    package var retain = false
    /// Between two messages of one publisher; 0 publishes as fast as the broker accepts.
    package var interval = Nanoseconds(0)
    /// Unacknowledged messages of one publisher, 1 to 65,535. The broker's Receive Maximum may lower it.
    package var maxInflight = 32

    package init(count: Int, topic: String, qos: QoS) {
        self.count = count
        self.topic = topic
        self.qos = qos
    }

    var isStamped: Bool { if case .generated(let size) = payload { size >= Stamp.size } else { false } }
}

package struct SubscriberOptions: Sendable {
    package var count: Int
    package var filters: [String]
    package var qos: QoS

    package init(count: Int, filters: [String], qos: QoS) {
        self.count = count
        self.filters = filters
        self.qos = qos
    }

    /// Two filters of one subscriber that match a common topic. Their deliveries cannot be told from duplicates.
    package func overlappingFilters(client: ClientOptions) -> (String, String)? {
        guard filters.count > 1 else { return nil }
        for number in 1...(filters.contains { $0.contains("%") } ? max(1, count) : 1) {
            let expanded = filters.map { client.expand($0, number: number) }
            for (index, filter) in expanded.enumerated() {
                if let earlier = expanded[..<index].first(where: { Subscription.overlap($0, filter) }) {
                    return (earlier, filter)
                }
            }
        }
        return nil
    }
}

/// A sentence that says what went wrong and what to try.
package struct BenchError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
