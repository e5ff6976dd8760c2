package import Buffers

/// What a batch on the lane `state` begins with. Numbers are part of the protocol between versions: never reused.
package enum StateBatch: UInt8, Sendable {
    case routeDelta = 1
    case routeDumpBegin = 2
    case routeDumpChunk = 3
    case routeDumpEnd = 4
    case routeDumpRequest = 5
    case retainedDigest = 6
    case retainedEntries = 7
    /// Asks for a ``retainedDigest``.
    case retainedDigestRequest = 9
    /// Precedes a link's first digest.
    case retainedHello = 10
    /// The sender has sent all that differed from the receiver's digest.
    case retainedEnd = 11
    /// Answers ``retainedEnd``: the entries before it are stored.
    case retainedStored = 12
    /// The nodes that lack messages which one of the sender's shards has acknowledged.
    case laggingNodes = 13
    /// A node that the receiver was lagging behind has gone down.
    case laggedNodeDown = 14
    /// The receiver ignores it. Its acknowledgement shows that all earlier batches have arrived.
    case mark = 15
    /// The sender has raised the ends of these clients' connections while it was alone.
    case loneEnds = 16

    /// A batch that has nothing but its kind.
    package var signal: OutputBuffer {
        let batch = OutputBuffer(capacity: 16)
        batch.append(rawValue)
        return batch
    }

    /// - Returns: nil for a kind that this version does not know, which is to be ignored.
    package init?(of bytes: Bytes) {
        guard let first = bytes.first else { return nil }
        self.init(rawValue: first)
    }
}
