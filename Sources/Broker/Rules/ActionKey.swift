import Buffers

/// Identifies an action of a rule across edits of the rule, equally on all nodes. An inline action's name is only its
/// position, which an edit may give to another action.
package struct ActionKey: Sendable, Equatable {
    /// `http:alerts`, or `rule~1` for an inline action.
    let name: String
    /// The sink's type, or `republish`; empty for a named action.
    let inlineType: String
    /// The hash of an inline action's address or topic, as written; 0 if the node could not read it.
    let destination: UInt64

    package init(name: String, inlineType: String, destination: UInt64) {
        self.name = name
        self.inlineType = inlineType
        self.destination = destination
    }

    private func hasSameTarget(as other: ActionKey) -> Bool {
        inlineType == other.inlineType && (inlineType.isEmpty ? name == other.name : destination == other.destination)
    }

    /// Version 0.4 stored an inline action that the node could not run like a named one, as `http:rule~1`.
    private var normalized: ActionKey {
        guard inlineType.isEmpty, name.contains("~"), let colon = name.firstIndex(of: ":") else { return self }
        return ActionKey(name: String(name[colon...].dropFirst()), inlineType: String(name[..<colon]), destination: 0)
    }

    private func mayHaveSameTarget(as other: ActionKey) -> Bool {
        hasSameTarget(as: other)
            || inlineType == other.inlineType && name == other.name && (destination == 0 || other.destination == 0)
    }

    /// Finds one of a rule's earlier actions among its current ones: by name, by destination, or as the only changed one
    /// of its type.
    /// - Returns: nil if it was removed, or if several actions could be it.
    package static func index(of position: Int, in earlier: [ActionKey], among current: [ActionKey]) -> Int? {
        let earlier = earlier.map(\.normalized)
        if earlier.elementsEqual(current, by: { $0.mayHaveSameTarget(as: $1) }) { return position }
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
