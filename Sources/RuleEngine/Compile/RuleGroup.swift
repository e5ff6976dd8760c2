/// The rules that one event concerns, with the union of the paths they read: the payload is scanned once for all.
///
/// Made once for a topic and kept with the topic's routes.
// Immutable; the memory is freed with it.
package final class RuleGroup: @unchecked Sendable {
    package let rules: [CompiledRule]
    private let paths: PayloadPaths
    /// Nil if no topic of the group has a binary format.
    private let catalog: PayloadCatalog?
    /// Set if FROM alone tells the binary format, so that no topic is looked up.
    private let declaration: PayloadDeclaration?
    /// The same rules, kept by ``rules``, and for each the slots of its paths: memory, so that going through it counts no
    /// owners.
    private let entries: UnsafeMutableBufferPointer<Entry>

    private struct Entry {
        let rule: Unmanaged<CompiledRule>
        let map: UnsafeMutableBufferPointer<Int32>
    }

    package init(_ rules: [CompiledRule]) {
        self.rules = rules
        let typed = rules.first(where: \.mayBeTyped)
        catalog = typed?.options.resources.payloads
        declaration = typed?.declarations.first { declaration in
            declaration.codec != nil
                && typed?.topics.allSatisfy {
                    if case .filter(let filter) = $0 { declaration.covers(filter: filter) } else { false }
                } == true
        }
        var union: [[Reference.Step]] = []
        var numbers: [String: Int32] = [:]
        var maps: [[Int32]] = []
        for rule in rules {
            maps.append(
                rule.payloadReferences.map { steps in
                    let name = steps.map(\.description).joined()
                    if let known = numbers[name] { return known }
                    numbers[name] = Int32(union.count)
                    union.append(steps)
                    return Int32(union.count - 1)
                })
        }
        paths = PayloadPaths(union)
        let slots = paths.slots
        entries = .allocate(capacity: rules.count)
        for (index, rule) in rules.enumerated() {
            let map = UnsafeMutableBufferPointer<Int32>.allocate(capacity: maps[index].count)
            _ = map.initialize(from: maps[index].map { slots[Int($0)] })
            entries.initializeElement(at: index, to: Entry(rule: Unmanaged.passUnretained(rule), map: map))
        }
    }

    deinit {
        for entry in entries { entry.map.deallocate() }
        entries.deallocate()
    }

    /// Evaluates all rules for an event that their FROM matches, in order; `body` gets each rule with its outcome and its rows.
    ///
    /// The arena is reset by the caller, before or after. `rows` holds the rows of the rule that `body` is called for.
    package func evaluate(
        _ event: any EventColumns, in context: EvaluationContext, rows: RowList,
        _ body: (CompiledRule, Outcome) -> Void
    ) {
        context.frame.payload.begin(paths)
        if catalog != nil, let failure = declarePayload(of: event, in: context) {
            rows.removeAll()
            for rule in rules { body(rule, .failed(failure)) }
            return
        }
        for index in 0..<entries.count {
            rows.removeAll()
            let entry = entries[index]
            entry.rule._withUnsafeGuaranteedRef { rule in
                body(rule, rule.run(event, in: context, map: entry.map.baseAddress, rows: rows))
            }
        }
    }

    /// - Returns: the error if the event's topic or payload cannot be read.
    @inline(never)
    private func declarePayload(of event: any EventColumns, in context: EvaluationContext) -> EvaluationError? {
        do throws(EvaluationError) {
            if let declaration {
                assert(
                    (try? catalog?.declaration(for: event.value(of: .topic, in: context).bytes)) === declaration,
                    "The event's topic matches FROM.")
                try context.declarePayload(of: event, as: declaration)
            } else if let catalog {
                try context.declarePayload(of: event, in: catalog)
            }
        } catch { return error }
        return nil
    }
}
