import JSONTree
import MQTTCodec

/// A scenario's steps for MQTT 5 clients, with QoS 1. The result is ``ScriptedClient/record(since:)``, with `error` if refused.
///
///     connect ID a [expiry=S] [will=TOPIC] [delay=S] [retain] [user=NAME] [no-keepalive] [no-acks]
///                                     a session with an expiry is resumed; the will's payload is the id. With a keep
///                                     alive, the client leaves a frozen node after 4 s
///     begin-connect ID a [OPTION…]    the same without waiting for CONNACK
///     subscribe ID FILTER [QOS] | publish ID TOPIC PAYLOAD | retain ID TOPIC PAYLOAD
///     publish ID TOPIC PAYLOAD S      with a message expiry interval
///     post ID TOPIC PAYLOAD QOS       publishes without waiting; `acknowledged` lists the accepted payloads
///     post-large ID TOPIC BYTES       the same at QoS 1, with a payload of that size
///     ask ID FILTER                   subscribes without waiting for the SUBACK, which becomes `answer`
///     send ID TOPIC PAYLOAD | resend ID TOPIC PAYLOAD
///                                     at QoS 2, with one packet identifier, and without waiting; PUBCOMP becomes `answer`
///     announce ID TOPIC PAYLOAD       retains it at QoS 0
///     disconnect ID | drop ID         with and without DISCONNECT
///     end ID                          DISCONNECT with a session expiry of 0, without waiting
///     client ID                       only has the result
///     mark                            `times` counts from here
final class ClientSteps {
    private let world: World
    /// The last connection of each.
    private var clients: [String: ScriptedClient] = [:]
    private var markedAt: Int64 = 0

    init(in world: World) { self.world = world }

    /// - Returns: nil if it is no such step.
    func run(_ verb: String, _ words: [String]) throws(Violation) -> JSONValue? {
        var error: String?
        switch (verb, words.count) {
        case ("mark", 0):
            markedAt = world.now
            return .null
        case ("connect", 2...):
            let client = try connect(words[0], to: world.node(labelled: words[1]), options: words.dropFirst(2))
            try client.awaitConnack()
            if !client.isConnected { error = "refused" }
        case ("begin-connect", 2...):
            _ = try connect(words[0], to: world.node(labelled: words[1]), options: words.dropFirst(2))
        case ("subscribe", 2...3):
            try client(words[0]).subscribe(toFilter: words[1], qos: qos(words.count == 3 ? words[2] : "1"))
            error = try client(words[0]).refusal
        case ("ask", 2): try client(words[0]).beginSubscribing(to: words[1])
        case ("publish", 3), ("retain", 3):
            try client(words[0]).publish(words[2], to: words[1], isRetained: verb == "retain")
            error = try client(words[0]).refusal
        case ("publish", 4):
            let expiry = try UInt32(clamping: world.number(words[3]))
            try client(words[0]).publish(words[2], to: words[1], isRetained: false, expiry: expiry)
            error = try client(words[0]).refusal
        case ("post", 4): try client(words[0]).beginPublishing(words[2], to: words[1], qos: qos(words[3]))
        case ("post-large", 3):
            let payload = try String(repeating: "x", count: world.number(words[2]))
            try client(words[0]).beginPublishing(payload, to: words[1], qos: .atLeastOnce)
        case ("send", 3), ("resend", 3):
            try client(words[0]).beginFlow(words[2], to: words[1], isDuplicate: verb == "resend")
        case ("announce", 3):
            try client(words[0]).beginPublishing(words[2], to: words[1], qos: .atMostOnce, isRetained: true)
        case ("disconnect", 1):
            let client = try client(words[0])
            client.send(.disconnect(DisconnectPacket()))
            try world.wait(for: "\(client.id) is disconnected", every: 5) { !client.isConnected }
        case ("end", 1):
            var packet = DisconnectPacket()
            packet.properties.sessionExpiryInterval = 0
            try client(words[0]).send(.disconnect(packet))
        case ("drop", 1): try client(words[0]).disconnect(for: 0)
        case ("client", 1): break
        default: return nil
        }
        var record = try client(words[0]).record(since: markedAt)
        record["error"] = error.map(JSONValue.string)
        return .object(record)
    }

    private func client(_ id: String) throws(Violation) -> ScriptedClient {
        guard let client = clients[id] else { throw world.scriptError("no client \(id)") }
        return client
    }

    private func qos(_ word: String) throws(Violation) -> QoS {
        guard let qos = UInt8(word).flatMap({ QoS(rawValue: $0) }) else {
            throw world.scriptError("\(word) is not a QoS")
        }
        return qos
    }

    private func connect(_ id: String, to node: SimulatedNode, options: ArraySlice<String>) throws(Violation)
        -> ScriptedClient
    {
        var parsed = ScriptedClient.Options()
        for option in options {
            let parts = option.split(separator: "=").map(String.init)
            switch (parts.first, parts.last.flatMap { UInt32($0) }) {
            case ("expiry", let seconds?): parsed.expiry = seconds
            case ("user", _) where parts.count == 2: parsed.username = parts[1]
            case ("no-acks", nil): parsed.acknowledges = false
            case ("no-keepalive", nil): parsed.noticesSilence = false
            case ("retain", nil) where parsed.will != nil: parsed.will?.retain = true
            case ("will", nil) where parts.count == 2:
                parsed.will = WillMessage(topic: parts[1], payload: Array(id.utf8), qos: .atLeastOnce)
            case ("delay", let seconds?) where parsed.will != nil: parsed.will?.properties.willDelayInterval = seconds
            default: throw world.scriptError("there is no option \(option)")
            }
        }
        node.isBalanced = true
        let client = ScriptedClient(id, parsed, on: node)
        clients[id] = client
        return client
    }
}
