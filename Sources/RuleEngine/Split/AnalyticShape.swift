/// The analytic functions of a statement. A key has one cell for each distinct call.
///
/// An input has the keys, the cells' arguments that need no state, the event's values that the output statement reads, and
/// the row of the stateless fields. The output statement reads ``columns``.
package struct AnalyticShape: Sendable {
    package struct Cell: Sendable {
        package enum Argument: Sendable {
            case input(Int)
            /// It depends on earlier cells, and has a statement of its own.
            case computed(Int)
        }

        /// `lag`, `latest`, or one of the `acc_` functions.
        package let function: StateFunction
        package let argument: Argument
        /// Whether the argument is the list of the value, `begin` and `end`.
        package let hasBounds: Bool
        /// Equal in all versions of a rule for the same function of the same argument.
        package let hash: UInt64
        package let span: Range<Int>
    }

    package enum Source: Sendable, Equatable {
        /// A cell's value so many inputs earlier; with 0, after this input.
        case cell(Int, offset: Int)
        case captured(Int)
    }

    static let maxOffset = 16

    package var keyCount = 0
    /// Equal in all versions of a rule that have the same keys.
    package var keyHash: UInt64 = 0
    package var argumentCount = 0
    package var captureCount = 0
    package var cells: [Cell] = []
    package var columns: [Source] = []
    /// The numbers of the columns that hold payloads.
    package var payloadColumns: Set<Int> = []
    /// The members of the row that depend on the cells.
    var outputs: Set<String> = []

    /// How many values a cell of `lag` remembers.
    package var depth: Int { columns.reduce(1) { if case .cell(_, let offset) = $1 { max($0, offset) } else { $0 } } }

    /// Whether it only has `lag` of the message's values.
    package var isPlainLag: Bool { cells.count == argumentCount && cells.allSatisfy { $0.function == .lag } }

    /// Part of the fingerprint.
    package var layout: String {
        "\(keyCount) \(argumentCount) \(captureCount)" + (isPlainLag ? "" : cells.map { " \($0.hash)" }.joined())
    }
}
