import RuleEngine

internal import Buffers

/// `lag`, `latest` and the `acc_` functions. A key's state is the time of its last input, and its ``CellValues``.
final class AnalyticLogic: InputStage, InheritingLogic {
    let keys: KeyStore
    private let context: OperatorContext
    private let program: StateProgram.Analytic
    private let shape: AnalyticShape
    private let depth: Int
    private let event: OperatorEvent
    /// The window or alarm that takes the output; nil if that is the rule's row.
    private let next: (stage: any InputStage, layout: InputLayout)?
    private let templates: TemplateContext
    private let buffer = OutputBuffer()
    /// The alarm's device keys, if the functions have no partition. Every device is then stored under its client and topic.
    private let devices: DeviceKeys?
    private let pair = OutputBuffer()

    init(_ program: StateProgram.Analytic, of rule: StatefulRule, next: (any InputStage)?, _ context: OperatorContext) {
        self.context = context
        self.program = program
        self.next = next.map { ($0, rule.lastLayout) }
        keys = context.makeStore(next == nil ? .keys : .cells)
        shape = program.shape
        depth = shape.depth
        devices = program.shape.keyCount == 0 ? rule.devices : nil
        event = OperatorEvent(count: shape.columns.count, payloadColumns: shape.payloadColumns)
        templates = TemplateContext(arena: context.arena, ruleID: rule.compiled.id)
        templates.missing = context.evaluation.missingKeys
    }

    func deadline(of state: Bytes) -> Int64 { state.loadUnaligned(as: Int64.self) + context.settings.analyticTTL }
    func expire(_ slot: Int, isClosing: Bool) { keys.remove(slot) }

    func devicePair(of slot: Int) -> Bytes? { devices != nil && DeviceKeys.isPair(key(of: slot)) ? key(of: slot) : nil }

    /// The cells remember an input even if its row or the next stage fails.
    func take(_ input: StateInput) throws(EvaluationError) {
        let arena = context.arena
        let now = context.clock.now
        var reader = StoredReader(input.values)
        let values = try arena.allocate(Value.self, count: shape.argumentCount + shape.captureCount)
        for index in values.indices { values[index] = try ValueCodec.read(&reader, in: arena) }
        for (index, source) in shape.columns.enumerated() {
            event.values[index] =
                if case .captured(let capture) = source { values[shape.argumentCount + capture] } else { .undefined }
        }
        if let payloads = context.payloads {
            event.declaration = payloads.declaration(of: InputSource(input.source).topic)
        }
        let key = devices?.pair(input.key, input.source, in: pair) ?? input.key
        let slot = keys.index.find(key)
        // The client's next device takes over the cells that an earlier version has stored under the client alone.
        let inherited = slot == nil && devices != nil ? keys.index.find(input.key) : nil
        let stored = (slot ?? inherited).map(history) ?? Bytes(start: nil, count: 0)
        // A copy, since the stored state is replaced before the row is made.
        let cells = try cells(try arena.string(copying: stored).bytes)
        var failure: EvaluationError?
        for index in shape.cells.indices {
            do throws(EvaluationError) { try update(index, of: cells, with: try argument(of: index, values)) } catch {
                // The other cells move on, or the value that has caused this would never be replaced.
                failure = failure ?? error
                try setColumns(of: index, cells)
            }
        }
        try store(cells, of: key, at: slot, lastInput: now)
        if let inherited { keys.remove(inherited) }
        if let failure { throw failure }
        guard try context.evaluate(program.output, event, at: now) else {
            if let note = context.note(.noRow, source: input.source) { context.notes.add(note) }
            return
        }
        if !reader.isAtEnd {
            context.rows.replace(at: 0, with: try merged(try ValueCodec.read(&reader, in: arena), context.rows[0]))
        }
        guard let next else {
            let note = context.note(.row, source: input.source)
            try context.emit(context.rows[0], at: now, key: input.key, source: input.source, note: note)
            return
        }
        buffer.removeAll()
        try context.reading(context.rows[0], of: input.source) { () throws(EvaluationError) in
            try next.layout.append(context.rows, from: 0, InputSource(input.source), templates, to: buffer)
        }
        var parts = StoredReader(buffer.bytes)
        var derived = input
        derived.key = parts.counted()
        derived.values = parts.counted()
        try next.stage.take(derived)
    }

    private func argument(of cell: Int, _ values: UnsafeMutableBufferPointer<Value>) throws(EvaluationError) -> Value {
        switch shape.cells[cell].argument {
        case .input(let index): values[index]
        case .computed(let index):
            try context.evaluate(program.arguments[index], event, at: context.clock.now) ? context.rows[0] : .undefined
        }
    }

    /// Also sets the columns that read the cell.
    private func update(_ index: Int, of cells: CellValues, with value: Value) throws(EvaluationError) {
        let function = shape.cells[index].function
        if function == .latest, !value.isMissing {
            cells[index, 0] = value
        } else if function != .latest, function != .lag {
            var aggregate = RunningAggregate(function, stored: cells[index, 0])
            if shape.cells[index].hasBounds {
                try aggregate.add(bounds: value, in: context.arena)
            } else {
                try aggregate.add(value, in: context.arena)
            }
            cells[index, 0] = try aggregate.stored(in: context.arena)
        }
        try setColumns(of: index, cells)
        if function == .lag, !value.isMissing { cells.push(value, to: index) }
    }

    private func setColumns(of index: Int, _ cells: CellValues) throws(EvaluationError) {
        for (column, source) in shape.columns.enumerated() {
            guard case .cell(index, let offset) = source else { continue }
            event.values[column] = offset > 0 ? cells[index, offset - 1] : try current(index, of: cells)
        }
    }

    private func current(_ index: Int, of cells: CellValues) throws(EvaluationError) -> Value {
        let function = shape.cells[index].function
        guard function != .latest, function != .lag else { return cells[index, 0] }
        return try RunningAggregate(function, stored: cells[index, 0]).result(in: context.arena)
    }

    private func store(_ cells: CellValues, of key: Bytes, at slot: Int?, lastInput: Int64) throws(EvaluationError) {
        guard !cells.isEmpty else { return slot.map(keys.remove) ?? () }
        context.scratch.removeAll()
        context.scratch.append(littleEndian: lastInput)
        cells.append(to: context.scratch, through: buffer)
        try context.store(key, at: slot, in: keys, deadline: deadline(of: context.scratch.bytes))
    }

    private func history(of slot: Int) -> Bytes { Bytes(rebasing: keys.state(of: slot)[8...]) }
    private func lastInput(of slot: Int) -> Int64 { keys.state(of: slot).loadUnaligned(as: Int64.self) }

    private func cells(_ stored: Bytes) throws(EvaluationError) -> CellValues {
        try CellValues(stored, cells: shape.cells.count, depth: depth, in: context.arena)
    }

    /// Fields such as `a.x` and `a.y` may be in different parts of the statement.
    private func merged(_ base: Value, _ added: Value) throws(EvaluationError) -> Value {
        guard base.kind == .object, added.kind == .object else { return added }
        var members = Array(base.members)
        for member in added.members {
            members.append(Member(key: member.key, value: try merged(base.member(member.key), member.value)))
        }
        return try context.arena.object(members)
    }

    /// A cell that has a value keeps it.
    func adopt(_ slot: Int, from earlier: any InheritingLogic) {
        guard let earlier = earlier as? AnalyticLogic else { return }
        let key = earlier.key(of: slot)
        let dropsTopic = earlier.devices != nil && devices == nil
        change(dropsTopic ? DeviceKeys.client(of: key) : key, lastInput: earlier.lastInput(of: slot)) {
            new throws(EvaluationError) in
            let old = try earlier.cells(earlier.history(of: slot))
            for (index, cell) in shape.cells.enumerated() where new[index, 0].isUndefined {
                guard let source = earlier.shape.cells.firstIndex(where: { $0.hash == cell.hash }) else { continue }
                for age in 0..<depth { new[index, age] = old[source, age] }
            }
        }
    }

    /// The cells that the other version lacks stay, since it may give the key back.
    func remove(_ slot: Int, adoptedBy other: any InheritingLogic) {
        guard let other = other as? AnalyticLogic else { return }
        change(key(of: slot), lastInput: lastInput(of: slot)) { cells in
            for (index, cell) in shape.cells.enumerated()
            where other.shape.cells.contains(where: { $0.hash == cell.hash }) {
                for age in 0..<depth { cells[index, age] = .undefined }
            }
        }
    }

    private func change(_ key: Bytes, lastInput time: Int64, _ body: (CellValues) throws(EvaluationError) -> Void) {
        let none = Bytes(start: nil, count: 0)
        let slot = keys.index.find(key)
        do throws(EvaluationError) {
            let cells = try cells(slot.map(history) ?? none)
            try body(cells)
            try store(cells, of: key, at: slot, lastInput: max(time, slot.map(lastInput) ?? time))
        } catch { context.reject(error, at: max(time, context.clock.now), key: key, source: none, values: none) }
    }

    func describe(_ slot: Int) -> KeyDescription {
        KeyDescription(status: .active, since: lastInput(of: slot)) { [self] () throws(EvaluationError) in
            let arena = context.arena
            let cells = try cells(history(of: slot))
            guard !shape.isPlainLag else {
                let rows = try cells.ages.map { age throws(EvaluationError) in
                    shape.cells.count == 1 ? cells[0, age] : try arena.array(shape.cells.indices.map { cells[$0, age] })
                }
                return try arena.array(rows)
            }
            var members: [Member] = []
            for (index, cell) in shape.cells.enumerated() {
                let name = context.name(of: cell.function, number: index, at: cell.span, in: program.output)
                members.append(Member(key: try arena.string(name).bytes, value: try current(index, of: cells)))
            }
            return try arena.object(members)
        }
    }
}
