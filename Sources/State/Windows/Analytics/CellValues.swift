import RuleEngine

internal import Buffers

/// The cells of one key, in the operator's arena. Each has up to `depth` values, the newest first; only `lag` uses more
/// than one.
///
/// They are stored as rows, each counted: the newest value of every cell, then the one before it, and so on.
struct CellValues {
    private let depth: Int
    private let values: UnsafeMutableBufferPointer<Value>

    /// Texts point into the stored bytes.
    init(_ stored: Bytes, cells: Int, depth: Int, in arena: Arena) throws(EvaluationError) {
        self.depth = depth
        values = try arena.allocate(Value.self, count: cells * depth)
        values.initialize(repeating: .undefined)
        var rows = StoredReader(stored)
        while !rows.isAtEnd {
            var row = StoredReader(ValueCodec.text(&rows))
            for cell in 0..<cells {
                let value = try ValueCodec.read(&row, in: arena)
                // Release 0.3.0 has stored missing values too.
                guard !value.isMissing, let age = (0..<depth).first(where: { self[cell, $0].isUndefined }) else {
                    continue
                }
                self[cell, age] = value
            }
        }
    }

    private var cells: Range<Int> { 0..<values.count / depth }

    /// Undefined if the cell has no such value.
    subscript(cell: Int, age: Int) -> Value {
        get { age < depth ? values[cell * depth + age] : .undefined }
        nonmutating set { values[cell * depth + age] = newValue }
    }

    var isEmpty: Bool { cells.allSatisfy { self[$0, 0].isUndefined } }

    /// The rows that have a value.
    var ages: Range<Int> { 0..<((0..<depth).first { age in cells.allSatisfy { self[$0, age].isUndefined } } ?? depth) }

    func push(_ value: Value, to cell: Int) {
        for age in (1..<depth).reversed() { self[cell, age] = self[cell, age - 1] }
        self[cell, 0] = value
    }

    /// - Parameter row: is overwritten.
    func append(to output: OutputBuffer, through row: OutputBuffer) {
        for age in ages {
            row.removeAll()
            for cell in cells { ValueCodec.append(self[cell, age], to: row) }
            ValueCodec.append(text: row.bytes, to: output)
        }
    }
}
