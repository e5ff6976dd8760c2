/// The constant paths into the payload that one rule, or all rules of a group, read.
final class PayloadPaths: Sendable {
    static let none = PayloadPaths([])

    let names: [String]
    let paths: [SlotPath]
    let pathSet: JSONPathSet
    /// Tells what was learned for these paths from what was learned for others.
    let serial = CacheSerial.next()

    init(_ references: [[Reference.Step]]) {
        names = references.map { "payload" + $0.map(\.description).joined() }
        let steps = references.map { $0.map(Self.jsonStep) }
        let pathSet = JSONPathSet(steps)
        self.pathSet = pathSet
        paths = steps.indices.map { SlotPath(steps: steps[$0], slot: pathSet.slot(ofPath: $0)) }
    }

    var slotCount: Int { pathSet.slotCount }

    /// The slots of the paths, in their order.
    var slots: [Int32] { paths.map { Int32($0.slot) } }

    /// Reads the paths of a value that has been decoded.
    func read(
        _ payload: Value, into slots: UnsafeMutableBufferPointer<JSONSlot>, in arena: Arena
    ) throws(EvaluationError) {
        for path in paths {
            var value = payload
            for step in path.steps { value = try step.read(value, arena) }
            slots[path.slot] = JSONSlot(value)
        }
    }

    private static func jsonStep(_ step: Reference.Step) -> JSONPathStep {
        switch step {
        case .key(let key): .key(key)
        case .index(let index, _): .index(index)
        case .variable: .index(0)
        }
    }
}
