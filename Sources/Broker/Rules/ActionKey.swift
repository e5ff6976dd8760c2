import Buffers

/// Identifies an action of a rule across edits of the rule, equally on all nodes. An inline action's name is only its
/// position, which an edit may give to another action.
package struct ActionKey: Sendable, Equatable {
    /// `http:alerts`, or `rule~1` for an inline action.
    let name: String
    /// The sink's type, or `republish`; empty for a named action.
    let inlineType: String
    /// The hash of an inline action's address or topic, as written.
    let destination: UInt64

    package init(name: String, inlineType: String, destination: UInt64) {
        self.name = name
        self.inlineType = inlineType
        self.destination = destination
    }

    private func hasSameTarget(as other: ActionKey) -> Bool {
        inlineType == other.inlineType && (inlineType.isEmpty ? name == other.name : destination == other.destination)
    }

    /// Finds one of a rule's earlier actions among its current ones: by name, by destination, or as the only changed one
    /// of its type.
    /// - Returns: nil if it was removed, or if several actions could be it.
    static func index(of position: Int, in earlier: [ActionKey], among current: [ActionKey]) -> Int? {
        let key = earlier[position]
        let before = earlier.indices.filter { earlier[$0].hasSameTarget(as: key) }
        let after = current.indices.filter { current[$0].hasSameTarget(as: key) }
        if before.count == after.count { return before.firstIndex(of: position).map { after[$0] } }
        guard after.isEmpty, !key.inlineType.isEmpty else { return nil }
        func changed(_ keys: [ActionKey], from others: [ActionKey]) -> [Int] {
            keys.indices.filter {
                keys[$0].inlineType == key.inlineType && !others.contains(where: keys[$0].hasSameTarget)
            }
        }
        let added = changed(current, from: earlier)
        return added.count == 1 && changed(earlier, from: current).count == 1 ? added[0] : nil
    }
}

extension ActionKey {
    init(_ input: inout StoredReader) {
        self.init(name: input.text(), inlineType: input.text(), destination: input.integer())
    }

    func append(to output: OutputBuffer) {
        output.append(counted: name)
        output.append(counted: inlineType)
        output.append(littleEndian: destination)
    }
}
