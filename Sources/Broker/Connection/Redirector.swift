import Listeners
import MQTTCodec
package import NodeConfig
import Synchronization

/// Where clients may go instead of this node. [MQTT5 §4.11]
package struct Redirection: Sendable, Equatable {
    /// `host:port` of the servers that take clients, by the listener that these came by; none leaves it to the client to know.
    package var references: [ListenerOptions.Kind: [String]]
    /// For good (0x9D, Server moved) rather than for now (0x9C, Use another server).
    package var isPermanent: Bool

    /// References that one client is told: more make its DISCONNECT long, and each client begins with another one.
    private static let mostReferences = 3

    package init(references: [ListenerOptions.Kind: [String]], isPermanent: Bool = false) {
        self.references = references
        self.isPermanent = isPermanent
    }

    /// The same for all, whichever listener they came by.
    package init(to reference: String?, isPermanent: Bool = false) {
        let references = reference.map { [$0] } ?? []
        self.init(
            references: Dictionary(uniqueKeysWithValues: ListenerOptions.Kind.allCases.map { ($0, references) }),
            isPermanent: isPermanent)
    }

    var reason: ReasonCode { isPermanent ? .serverMoved : .useAnotherServer }

    /// - Parameter turn: counts clients, so that they spread over the servers.
    func reference(for kind: ListenerOptions.Kind, turn: Int) -> String? {
        guard let all = references[kind], !all.isEmpty else { return nil }
        let first = turn % all.count
        return (all[first...] + all[..<first]).prefix(Self.mostReferences).joined(separator: " ")
    }
}

/// Sends clients to other servers. Thread-safe; a connection is passed in on its own shard.
final class Redirector: Sendable {
    private let redirection = Mutex<Redirection?>(nil)
    /// Counts the redirected clients, to spread them over the servers.
    private let turn = Atomic<UInt64>(0)

    /// While it is set, every CONNECT is refused with it.
    var current: Redirection? {
        get { redirection.withLock { $0 } }
        set { redirection.withLock { $0 = newValue } }
    }

    /// Closes a connection with a Server Reference.
    func redirect(_ connection: Connection, _ redirection: Redirection) {
        connection.close(
            reason: redirection.reason.eventName, code: redirection.reason,
            reference: reference(of: redirection, for: connection))
    }

    /// - Returns: nil if no server is known, or the reference exceeds the client's Maximum Packet Size. [MQTT-3.1.2-24]
    func reference(of redirection: Redirection, for connection: Connection) -> String? {
        let turn = turn.wrappingAdd(1, ordering: .relaxed).oldValue
        let reference = redirection.reference(for: connection.listener.kind, turn: Int(turn & 0xFFFF))
        let limit = min(connection.writer.limits.maximumPacketSize, 65_535)
        return reference.flatMap { $0.utf8.count + 16 <= limit ? $0 : nil }
    }
}
