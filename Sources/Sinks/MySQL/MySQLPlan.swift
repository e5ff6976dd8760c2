/// Which rows of a transaction share a statement. Statements have few sizes, since each size is prepared and takes memory on the
/// server. Rows are positions in the transfer. Pure.
struct MySQLPlan {
    /// The default batch is one statement. All smaller sizes are powers of two.
    static let maxRows = 1000

    /// Each new plan repeats the transaction. After so many, the rows that are left run one by one.
    private static let maxRevisions = 8
    private static let partsPerSplit = 16

    /// Consecutive, from row 0 on.
    private(set) var statements: [Range<Int>] = []
    /// Its statements have one row each, and are sent without waiting for the answers.
    var skipsRefusals = false
    private let maxRows: Int
    private let fits: (Range<Int>) -> Bool
    private var revisions = 0

    /// - Parameter fits: whether a statement for these rows is small enough. It is not asked for a single row.
    init(count: Int, maxRows: Int, fits: @escaping (Range<Int>) -> Bool) {
        self.maxRows = maxRows
        self.fits = fits
        statements = cut(0..<count, maxRows: maxRows)
    }

    /// The rows of the next statements that have one row each, as far as a round trip may take them.
    func singleRows(from index: Int) -> Range<Int> {
        let first = statements[index].lowerBound
        return first..<first + statements[index...].prefix(MySQLScript.maxRows).prefix { $0.count == 1 }.count
    }

    /// The statement's result does not show what has become of each row.
    /// - Parameter isCostly: each further try with the row at fault takes long.
    mutating func split(_ index: Int, isCostly: Bool) {
        let rows = statements[index]
        assert(rows.count > 1, "One row's result is its own.")
        revisions += 1
        if revisions > Self.maxRevisions, let end = statements.last?.upperBound {
            return statements.replaceSubrange(index..., with: cut(rows.lowerBound..<end, maxRows: 1))
        }
        let size = isCostly ? 1 : Self.powerOfTwo(atMost: max(1, rows.count / Self.partsPerSplit))
        statements.replaceSubrange(index...index, with: cut(rows, maxRows: size))
    }

    /// The statement's one row is refused, so only those before it are to be stored.
    mutating func end(before index: Int) {
        revisions += 1
        let rows = 0..<statements[index].lowerBound
        statements = revisions > Self.maxRevisions ? Array(statements[..<index]) : cut(rows, maxRows: maxRows)
    }

    private func cut(_ rows: Range<Int>, maxRows: Int) -> [Range<Int>] {
        var parts: [Range<Int>] = []
        var rest = rows
        while !rest.isEmpty {
            var size = rest.count >= maxRows ? maxRows : Self.powerOfTwo(atMost: rest.count)
            while size > 1, !fits(rest.prefix(size)) { size = Self.powerOfTwo(atMost: size - 1) }
            parts.append(rest.prefix(size))
            rest = rest.dropFirst(size)
        }
        return parts
    }

    private static func powerOfTwo(atMost limit: Int) -> Int { 1 << (Int.bitWidth - 1 - limit.leadingZeroBitCount) }
}
