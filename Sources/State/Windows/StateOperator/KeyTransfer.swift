import RuleEngine

/// Moves keys from one version of a rule to another, a checkpoint's worth at a time. Neither takes inputs meanwhile. The
/// keys are removed only once the target's checkpoints have them, so a transfer that is interrupted can begin again, in
/// either direction. [ADR-0050]
package struct KeyTransfer {
    package enum Selection {
        /// The keys that the target has a use for. The source has ended.
        case inherited
        /// The keys that the target's next inputs may change.
        case needed(InputKeys)
        /// The keys that both have, because a transfer was interrupted.
        case duplicated
    }

    package struct InputKeys {
        fileprivate var keys: Set<[UInt8]> = []

        package init() {}

        package mutating func add(_ input: StateInput) { if input.kind == .event { keys.insert(Array(input.key)) } }
    }

    /// The same stage of both versions, and the source's slots that are to move.
    private typealias Part = (from: any InheritingLogic, to: any InheritingLogic, slots: [Int])

    private let source: StateOperator
    private let target: StateOperator
    private let selection: Selection
    private var parts: [Part] = []
    private var copied = (part: 0, index: 0)
    private var removed = (part: 0, index: 0)

    package init(_ selection: Selection, from source: StateOperator, to target: StateOperator) {
        self.source = source
        self.target = target
        self.selection = selection
        if target.rule.inheritsAlarms(from: source.rule), let from = source.stages.alarm, let to = target.stages.alarm {
            // After functions with a partition of their own, an input does not show the alarm's key.
            add(from, to, hasKeysOfInputs: target.rule.compiled.state?.analytic?.shape.keyCount ?? 0 == 0)
        }
        if target.rule.inheritsCells(from: source.rule), let from = source.stages.analytic,
            let to = target.stages.analytic
        {
            add(from, to, hasKeysOfInputs: true)
        }
    }

    private mutating func add(_ from: any InheritingLogic, _ to: any InheritingLogic, hasKeysOfInputs: Bool) {
        let slots =
            switch selection {
            case .needed(let inputs) where hasKeysOfInputs && target.rule.separatesTopics:
                from.keys.slots.filter { slot in
                    let key = from.key(of: slot)
                    return inputs.keys.contains(Array(key)) || inputs.keys.contains(Array(DeviceKeys.client(of: key)))
                }
            case .needed(let inputs) where hasKeysOfInputs:
                inputs.keys.compactMap { $0.withUnsafeBytes { from.keys.index.find($0) } }.sorted()
            case .duplicated: Array(to.keys.slots).compactMap { from.keys.index.find(to.key(of: $0)) }
            case .needed, .inherited: Array(from.keys.slots)
            }
        if !slots.isEmpty { parts.append((from, to, slots)) }
    }

    package var isCopied: Bool { copied.part == parts.count }
    package var isComplete: Bool { removed.part == parts.count }

    /// Copies keys until the target needs a checkpoint.
    package mutating func copy() {
        copied = advance(copied, until: target) { [selection] from, to, slot in
            if case .inherited = selection, !to.wouldAdopt(slot, from: from) { return }
            to.adopt(slot, from: from)
        }
    }

    /// Removes what the target has, until the source needs a checkpoint.
    package mutating func remove() {
        assert(isCopied, "Keys are copied first.")
        removed = advance(removed, until: source) { from, to, slot in
            if to.keys.index.find(from.key(of: slot)) != nil { from.remove(slot, adoptedBy: to) }
        }
    }

    private func advance(
        _ start: (part: Int, index: Int), until changed: StateOperator,
        _ body: (any InheritingLogic, any InheritingLogic, Int) -> Void
    ) -> (part: Int, index: Int) {
        var place = start
        while place.part < parts.count, !changed.context.needsCheckpoint {
            let (from, to, slots) = parts[place.part]
            source.context.arena.reset()
            target.context.arena.reset()
            body(from, to, slots[place.index])
            place = place.index + 1 < slots.count ? (place.part, place.index + 1) : (place.part + 1, 0)
        }
        return place
    }
}

extension StateOperator {
    /// Whether it has keys that can move. It may get them while it is closed.
    package var hasTransferableKeys: Bool { stages.alarm?.keys.count ?? 0 > 0 || stages.analytic?.keys.count ?? 0 > 0 }
}
