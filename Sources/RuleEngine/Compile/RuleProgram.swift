/// A statement compiled.
///
/// - Returns: how many rows were appended.
typealias RuleProgram = @Sendable (EvaluationFrame, RowList) throws(EvaluationError) -> Int

/// A closure in a structure: by itself it would be called through another one wherever it was optional or in an array.
struct Step {
    let run: FieldStep
}

/// As ``Step``.
struct Condition {
    let holds: Test
}

/// The parts of a SELECT.
struct SelectProgram {
    /// A path into the payload is read in any case: bad JSON raises, whatever WHERE says.
    let scansFirst: Bool
    /// What can raise or what WHERE needs, in the order of the fields.
    let eager: [Step]
    let condition: Condition?
    /// What only a row needs.
    let deferred: [Step]
    let row: RowBuilder

    var program: RuleProgram {
        let select = select
        guard let guarded = condition else { return select }
        let scan = Step { frame throws(EvaluationError) in try frame.payload.scan(frame) }
        // No optional in the closures: looking into one counts an owner.
        guard let first = sequence(scansFirst ? [scan] + eager : eager) else {
            return { frame, rows throws(EvaluationError) in
                try guarded.holds(frame) ? try select(frame, rows) : 0
            }
        }
        return { frame, rows throws(EvaluationError) in
            try first.run(frame)
            return try guarded.holds(frame) ? try select(frame, rows) : 0
        }
    }

    /// What is left to do when there is no condition, or when it is true.
    private var select: RuleProgram {
        let row = row
        guard let fields = sequence(condition == nil ? eager + deferred : deferred) else {
            return { frame, rows throws(EvaluationError) in
                rows.append(try row.build(frame))
                return 1
            }
        }
        return { frame, rows throws(EvaluationError) in
            try fields.run(frame)
            rows.append(try row.build(frame))
            return 1
        }
    }
}

/// The parts of a FOREACH.
struct ForeachProgram {
    let loop: ElementLoop
    let each: [Step]
    /// Slots that these steps change rather than set.
    let changed: [Int]
    let row: RowBuilder
    /// Without DO, what is read of the rows; see ``SharedColumns``.
    let sharedPaths: RowPaths?

    var program: RuleProgram {
        if let sharedPaths { return sharingProgram(sharedPaths) }
        let each = elementSteps
        let opening = loop.opening
        let values = loop.values
        let row = row
        // No optionals: looking into one counts an owner, for each element.
        let keeps: Test = if let inCase = loop.inCase { inCase.holds } else { { _ in true } }
        let run: FieldStep = if let each { each.run } else { { _ in } }
        let element = loop.element
        return { frame, rows throws(EvaluationError) in
            guard try opening(frame) else { return 0 }
            var count = 0
            for value in try values(frame).elements {
                try frame.takeSteps(1)
                frame.slots[element] = value
                guard try keeps(frame) else { continue }
                guard count < EvaluationLimits.rows || count < frame.maxRows else { throw .rowLimit }
                try run(frame)
                rows.append(try row.build(frame))
                count += 1
            }
            return count
        }
    }
}

extension ForeachProgram {
    private func sharingProgram(_ paths: RowPaths) -> RuleProgram {
        let keeps: Test = if let inCase = loop.inCase { inCase.holds } else { { _ in true } }
        let element = loop.element
        let elementEntry = row.entries.firstIndex { $0.slot == element }
        return {
            [opening = loop.opening, row, each = elementSteps, values = loop.values]
            frame, rows
                throws(EvaluationError) in
            guard try opening(frame) else { return 0 }
            var shared: SharedColumns?
            var count = 0
            for value in try values(frame).elements {
                try frame.takeSteps(1)
                frame.slots[element] = value
                guard try keeps(frame) else { continue }
                guard count < frame.maxRows else { throw .rowLimit }
                count += 1
                if let shared {
                    rows.append(try shared.row(for: value, frame))
                    continue
                }
                try each?.run(frame)
                let first = try row.build(frame)
                rows.append(first)
                shared = SharedColumns(first: first, elementKey: elementEntry.map { row.entries[$0].key })
            }
            if count > 1 { try shared?.finish(rows, count: count, read: paths, frame) }
            return count
        }
    }

    private var elementSteps: Step? {
        guard !changed.isEmpty, let steps = sequence(each) else { return sequence(each) }
        // Nothing of one element gets into the row of the next.
        return Step { [changed] frame throws(EvaluationError) in
            for slot in changed { frame.slots[slot] = .undefined }
            try steps.run(frame)
        }
    }
}

/// Steps one after the other, as one: going through an array of closures costs a retain for each. Halved again and
/// again, so that many fields do not nest deep.
func sequence(_ steps: [Step]) -> Step? {
    guard steps.count > 1 else { return steps.first }
    let middle = steps.count / 2
    guard let first = sequence(Array(steps[..<middle])), let second = sequence(Array(steps[middle...])) else {
        return nil
    }
    return Step { frame throws(EvaluationError) in
        try first.run(frame)
        try second.run(frame)
    }
}
