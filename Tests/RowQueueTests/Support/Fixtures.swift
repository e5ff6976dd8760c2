import Buffers

@testable import RowQueue

extension ActionIdentity {
    /// - Parameter version: stands for its URL and its other keys.
    static func named(_ name: String, version: UInt64 = 1, replicates: Bool = false) -> ActionIdentity {
        var action = ActionIdentity(id: "http:\(name)")
        (action.name, action.rules, action.rank) = (name, ["rule-\(name)"], version)
        (action.isShareable, action.replicates) = (replicates, replicates)
        action.point(at: "\(name)/\(version)")
        return action
    }

    /// An action of the rule `r`, which has only its position as its id.
    static func inline(_ position: Int, url: String) -> ActionIdentity {
        var action = ActionIdentity(id: "http:r~\(position)")
        action.rules = ["r"]
        action.point(at: url)
        return action
    }

    private mutating func point(at url: String) {
        let hash = stableHash(text: url, seed: 0)
        (shownURL, definition, destination, content, origin) = (url, hash, hash, hash, hash)
    }
}

extension RuleManifest {
    static let testCluster: UInt64 = 7

    init(_ actions: [ActionIdentity], generation: UInt64) {
        self.init()
        (self.actions, self.generation, clusterID, time) = (actions, generation, Self.testCluster, Int64(generation))
    }
}

extension QueueCatalog {
    func entry(_ key: UInt64) -> Entry? { index(of: key).map { entries[$0] } }

    /// The catalog as it is read from its stored form.
    var reloaded: QueueCatalog? {
        OutputBuffer.encode(append).withUnsafeBytes { bytes in
            var input = StoredReader(bytes)
            return QueueCatalog(&input)
        }
    }
}

/// A row that is known by its number.
enum TestRow {
    /// There are this many order keys.
    static let keyCount = 8
    static let slotRule = SlotRule(order: "key")

    static func key(of number: Int) -> Int { number % keyCount }
    static func number(of frame: RowFrame) -> Int { Int(frame.id.low) }

    static func frames(_ numbers: some Sequence<Int>) -> OutputBuffer {
        let buffer = OutputBuffer()
        for number in numbers {
            let mark = buffer.count
            let body = Array("row \(number)".utf8)
            buffer.append([UInt8](repeating: 0, count: RowHeader.size) + body)
            let header = RowHeader(
                targetLength: 0, headersLength: 0, bodyLength: body.count, orderKey: UInt64(key(of: number)),
                eventMilliseconds: 0, id: DeliveryID(high: 1, low: UInt64(number)), use: 0)
            buffer.endFrame(at: mark, header)
        }
        return buffer
    }
}
