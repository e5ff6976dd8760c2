import ConfigSchema

/// Reads the terms of an Erlang `disk_log`, in which Mnesia backs a table up. [ERTS: External Term Format]
///
/// Numbers become atoms, and a map becomes a list of pairs. No length in the input is trusted beyond the input's own size.
package struct DiskLog {
    package static let maxBytes = 256 << 20

    /// Of one term, which is a table's row.
    private static let maxValues = 1_000_000
    /// A term of this size has an MD5 of its size before it.
    private static let checksumThreshold = 65_528

    private let file: InputFile
    private var rest: ArraySlice<UInt8>
    private var values = 0

    package init(_ file: InputFile) throws {
        self.file = file
        rest = file.bytes[...]
        // The second word says whether the log was closed.
        guard try take(8).starts(with: [1, 2, 3, 4]) else { throw failure("it is not a Mnesia backup") }
    }

    /// Nil at the end.
    package mutating func next() throws -> ErlangTerm? {
        guard !rest.isEmpty else { return nil }
        let size = try integer(bytes: 4)
        guard try take(4).elementsEqual("bWLA".utf8) else { throw failure("a record has no valid header") }
        if size >= Self.checksumThreshold { _ = try take(16) }
        let row = try take(size)
        let following = exchange(&rest, with: row)
        values = 0
        guard try integer(bytes: 1) == 131 else { throw failure("a record is not an Erlang term") }
        let term = try term(depth: 0)
        guard rest.isEmpty else { throw failure("a record is longer than its term") }
        rest = following
        return term
    }

    private mutating func term(depth: Int) throws -> ErlangTerm {
        values += 1
        guard depth <= InputBudget.maxDepth, values <= Self.maxValues else {
            throw failure("a record is nested too deeply, or has more than 1,000,000 values", .inputLimit)
        }
        switch try integer(bytes: 1) {
        case 97: return .atom("\(try integer(bytes: 1))")
        case 98: return .atom("\(Int32(truncatingIfNeeded: try integer(bytes: 4)))")
        case 70: return .atom("\(Double(bitPattern: try take(8).reduce(0) { $0 << 8 | UInt64($1) }))")
        case 110:
            let count = try integer(bytes: 1)
            let sign = try integer(bytes: 1) == 0 ? 1 : -1
            let digits = try take(count)
            // No time in seconds is that large, so it is capped.
            return .atom("\(sign * (count < 8 ? digits.reversed().reduce(0) { $0 << 8 | Int($1) } : .max))")
        case 90:
            // Since OTP 28, a ban's compiled pattern has a reference.
            let words = try integer(bytes: 2)
            _ = try term(depth: depth + 1)
            _ = try take(4 + 4 * words)
            return .atom("reference")
        case 100, 118: return .atom(String(decoding: try take(integer(bytes: 2)), as: UTF8.self))
        case 115, 119: return .atom(String(decoding: try take(integer(bytes: 1)), as: UTF8.self))
        case 107: return .string(String(String.UnicodeScalarView(try take(integer(bytes: 2)).map(Unicode.Scalar.init))))
        case 109:
            let bytes = try take(integer(bytes: 4))
            return String(validating: bytes, as: UTF8.self).map(ErlangTerm.string)
                ?? .list(bytes.prefix(64).map { .atom("\($0)") })
        case 104: return .tuple(try terms(integer(bytes: 1), depth: depth))
        case 105: return .tuple(try terms(integer(bytes: 4), depth: depth))
        case 106: return .list([])
        case 108:
            let items = try terms(integer(bytes: 4) + 1, depth: depth)
            guard items.last == .list([]) else { throw failure("a list is improper") }
            return .list(items.dropLast())
        case 116:
            let items = try terms(integer(bytes: 4) * 2, depth: depth)
            return .list(stride(from: 0, to: items.count, by: 2).map { .tuple([items[$0], items[$0 + 1]]) })
        case let tag: throw failure("a term has the unknown tag \(tag)")
        }
    }

    private mutating func terms(_ count: Int, depth: Int) throws -> [ErlangTerm] {
        var items: [ErlangTerm] = []
        for _ in 0..<count { items.append(try term(depth: depth + 1)) }
        return items
    }

    private mutating func integer(bytes: Int) throws -> Int { try take(bytes).reduce(0) { $0 << 8 | Int($1) } }

    private mutating func take(_ count: Int) throws -> ArraySlice<UInt8> {
        guard count <= rest.count else { throw failure("it is truncated") }
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count)
    }

    private func failure(_ reason: String, _ code: ProblemCode = .malformedInput) -> ImportFailure {
        ImportFailure(
            code, "the table cannot be read at byte \(rest.startIndex): \(reason)",
            hint: "run `emqx ctl data export` again", file: file.path)
    }
}
