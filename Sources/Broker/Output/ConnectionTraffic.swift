/// What one connection has received or sent. Confined to its shard; administration gets a copy.
package struct ConnectionTraffic: Sendable {
    package private(set) var bytes = 0
    /// Reads or writes of the transport that had bytes.
    package private(set) var transfers = 0
    package internal(set) var packets = 0
    /// By QoS.
    package internal(set) var messages = InlineArray<3, Int>(repeating: 0)

    var messageCount: Int { messages[0] + messages[1] + messages[2] }

    @inline(__always)
    mutating func countTransfer(bytes count: Int) {
        bytes &+= count
        if count > 0 { transfers &+= 1 }
    }

    @inline(__always)
    mutating func countMessage(qos: UInt8) { messages[Int(qos)] &+= 1 }
}
