package import Buffers
package import RuleEngine

/// What a reply needs of the message that its row was made of. The row's origin stores it, in little-endian fields:
///
///     hops · maximum hops · is authorized · mountpoint · [Response Topic] · [Correlation Data]
///
/// The bytes are borrowed. [ADR-0049]
package struct ReplyRequest {
    /// The ``ruleCount``, and a mark of the broker in the highest bit, which the reply inherits.
    package var hops: UInt8
    /// How many rules the message has passed through.
    var ruleCount: UInt8 { hops & 0x7F }
    /// The rule's `max_hops`.
    package var maxHops: UInt8
    /// Whether the publisher was found to have the right to its Response Topic.
    package var isAuthorized = false
    /// The publisher's, to which its Response Topic is relative.
    package var mountpoint = Bytes(start: nil, count: 0)
    package var responseTopic: Bytes?
    package var correlationData: Bytes?

    package init(hops: UInt8, maxHops: UInt8) {
        self.hops = hops
        self.maxHops = maxHops
    }

    /// Nil for a row that was queued without one.
    init?(_ bytes: Bytes) {
        var input = StoredReader(bytes)
        hops = input.byte()
        maxHops = input.byte()
        isAuthorized = input.flag()
        mountpoint = input.counted()
        responseTopic = input.optional()
        correlationData = input.optional()
        guard !input.hasFailed else { return nil }
    }

    /// - Parameter properties: the column `pub_props`.
    package mutating func read(properties: Value) {
        func text(_ name: StaticString) -> Bytes? {
            let value = properties.member(Value.string(name).bytes)
            return value.kind == .string ? value.bytes : nil
        }
        responseTopic = text("Response-Topic")
        correlationData = text("Correlation-Data")
    }

    package func append(to output: OutputBuffer) {
        output.append(hops)
        output.append(maxHops)
        output.append(flag: isAuthorized)
        output.append(counted: mountpoint)
        for property in [responseTopic, correlationData] {
            output.append(flag: property != nil)
            if let property { output.append(counted: property) }
        }
    }
}
