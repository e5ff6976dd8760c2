import Buffers

/// One step of a compiled path. Plain memory of the rule's ``LiteralPool``.
struct PathStep: BitwiseCopyable {
    enum Kind: UInt8, BitwiseCopyable {
        case key
        /// From the front (from 1) or, negative, from the end; 0 reads nothing.
        case index
        /// Writes behind the last element; reads nothing.
        case append
        /// The number is that of the path's variable.
        case variable
    }

    let kind: Kind
    let key: Bytes
    let number: Int
}

/// The steps after a path's root.
///
/// Reading: each step goes into an object by key or into an array by index; JSON text on the way is decoded, and any
/// other type gives undefined. [EMQX rule-sql: paths and AS]
// Immutable; the memory is the literal pool's of the rule that holds both.
struct CompiledPath: @unchecked Sendable {
    let steps: UnsafeBufferPointer<PathStep>
    /// Indexes that are looked up when the path is read.
    let variables: [Evaluator]

    func read(from root: Value, _ frame: EvaluationFrame) throws(EvaluationError) -> Value {
        var value = root
        if value.kind == .string {
            frame.hasten(for: value)
            try frame.takeSteps(1)
        }
        for step in steps {
            switch step.kind {
            case .key: value = try value.step(key: step.key, in: frame.arena)
            case .index: value = try value.step(index: step.number, in: frame.arena)
            case .append: return .undefined
            case .variable:
                let index = try variables[step.number](frame)
                guard index.kind == .integer else { return .undefined }
                value = try value.step(index: index.integer, in: frame.arena)
            }
            if value.isUndefined { return value }
        }
        return value
    }

    /// The root with a value put where the path leads; objects and arrays on the way are copied, what is missing is built.
    func write(_ value: Value, into root: Value, _ frame: EvaluationFrame) throws(EvaluationError) -> Value {
        try write(value, into: root, 0, frame)
    }

    private func write(_ value: Value, into target: Value, _ index: Int, _ frame: EvaluationFrame)
        throws(EvaluationError) -> Value
    {
        guard index < steps.count else { return value }
        let step = steps[index]
        switch step.kind {
        case .key:
            let child = try write(value, into: below(target, step.key, index, frame), index + 1, frame)
            return try target.setting(step.key, to: child, in: frame.arena)
        case .append:
            guard target.kind == .array else { break }
            return try target.appending(try write(value, into: .undefined, index + 1, frame), in: frame.arena)
        case .index:
            guard target.kind == .array else { break }
            return try writeElement(value, into: target, at: step.number, index, frame)
        case .variable:
            guard target.kind == .array else { break }
            let position = try variables[step.number](frame)
            // Only an index that is written 0 puts something in front. [EMQX rule-sql: paths and AS]
            guard position.kind == .integer, position.integer != 0 else { return target }
            return try writeElement(value, into: target, at: position.integer, index, frame)
        }
        return try frame.arena.array([try write(value, into: .undefined, index + 1, frame)])
    }

    /// What is written into next. JSON text on the way is read like an object, though what lies beside the path is gone.
    private func below(_ target: Value, _ key: Bytes, _ index: Int, _ frame: EvaluationFrame) -> Value {
        guard target.kind == .string, index + 1 < steps.count else { return target.member(key) }
        do throws(EvaluationError) { return try frame.arena.decode(target.bytes).member(key) } catch {
            return .undefined
        }
    }

    private func writeElement(
        _ value: Value, into target: Value, at number: Int, _ index: Int, _ frame: EvaluationFrame
    ) throws(EvaluationError) -> Value {
        let count = target.elements.count
        if number == 0 {
            let head = try write(value, into: .undefined, index + 1, frame)
            let copy = try frame.arena.allocate(Value.self, count: count + 1)
            copy[0] = head
            for position in 0..<count { copy[position + 1] = target.elements[position] }
            return .array(UnsafeBufferPointer(copy))
        }
        guard let position = Value.position(of: number, count: count) else { return target }
        let element = try write(value, into: target.elements[position], index + 1, frame)
        let copy = try frame.arena.allocate(Value.self, count: count)
        _ = copy.initialize(from: target.elements)
        copy[position] = element
        return .array(UnsafeBufferPointer(copy))
    }
}
