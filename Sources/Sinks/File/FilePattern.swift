internal import Buffers
internal import RuleEngine

/// Recognizes the paths that a file sink's path template can produce.
struct FilePattern: Sendable {
    private enum Token: Sendable {
        case literal(UInt8)
        /// A percent-encoded value of the row.
        case value
        /// The letter of a ``DatePattern`` field.
        case date(UInt8)
    }

    /// The tokens of each path component; never empty.
    private let components: [[Token]]
    let isDated: Bool

    /// - Parameters:
    ///   - text: the template of the path below the sink's directory, with dates written as placeholders.
    ///   - placeholders: those of `text`.
    init(_ text: String, placeholders: [Template.Placeholder]) {
        let bytes = Array(text.utf8)
        var tokens: [Token] = []
        var position = 0
        for placeholder in placeholders {
            tokens += Self.literals(bytes[position..<placeholder.span.lowerBound])
            let source = bytes[placeholder.span]
            tokens += placeholder.kind == .date ? Self.dates(source.dropFirst("${date:".count).dropLast()) : [.value]
            position = placeholder.span.upperBound
        }
        tokens += Self.literals(bytes[position...])
        isDated = tokens.contains { if case .date = $0 { true } else { false } }
        components = tokens.split(omittingEmptySubsequences: false) {
            if case .literal(UInt8(ascii: "/")) = $0 { true } else { false }
        }.map(Array.init)
    }

    /// The number of components of each path.
    var depth: Int { components.count }

    var startsWithValue: Bool { if case .value = components[0].first { true } else { false } }

    /// Whether the template can produce this name as the path component at `level`.
    func matches(_ name: String, level: Int) -> Bool { Self.matches(name, components[level]) }

    /// Whether the path's date differs from the one that a row of this moment gets. False for a path without a date.
    func hasPeriodEnded(_ path: String, at seconds: Int64, usesLocalTime: Bool) -> Bool {
        guard isDated else { return false }
        let offset = usesLocalTime ? FileRenderer.localOffset(seconds) : 0
        return !zip(FilePath.components(path), components).allSatisfy { name, tokens in
            Self.matches(name, tokens.flatMap { Self.resolve($0, seconds, offset) })
        }
    }

    private static func resolve(_ token: Token, _ seconds: Int64, _ offset: Int) -> [Token] {
        guard case .date(let field) = token else { return [token] }
        let output = OutputBuffer(capacity: 32)
        DatePattern("%\(Unicode.Scalar(field))").append(milliseconds: seconds * 1000, offset: offset, to: output)
        return withExtendedLifetime(output) { output.bytes.map(Token.literal) }
    }

    private static func literals(_ text: ArraySlice<UInt8>) -> [Token] {
        // Compiling turns `${$}` into `$`.
        (Template.compile(String(decoding: text, as: UTF8.self)).constant ?? Array(text)).map(Token.literal)
    }

    private static func dates(_ pattern: ArraySlice<UInt8>) -> [Token] {
        var tokens: [Token] = []
        var rest = pattern
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%"), let field = rest.first, "YmdHMSjLsz%".utf8.contains(field) else {
                tokens.append(.literal(byte))
                continue
            }
            rest.removeFirst()
            tokens.append(field == byte ? .literal(byte) : .date(field))
        }
        return tokens
    }
}

// Matching follows all possible positions at once, so that no name causes exponential backtracking.
extension FilePattern {
    private static func matches(_ name: String, _ tokens: [Token]) -> Bool {
        let bytes = Array(name.utf8)
        var positions = [0]
        for token in tokens {
            let ends = positions.flatMap { Self.ends(of: token, in: bytes[$0...]) }
            guard !ends.isEmpty else { return false }
            positions = positions.count > 1 ? Array(Set(ends)) : ends
        }
        return positions.contains(bytes.count)
    }

    /// The indices at which a token that starts the text can end.
    private static func ends(of token: Token, in text: ArraySlice<UInt8>) -> [Int] {
        switch token {
        case .literal(let byte): text.first == byte ? [text.startIndex + 1] : []
        case .value: valueEnds(in: text)
        case .date(let field): dateEnd(field, in: text).map { [$0] } ?? []
        }
    }

    private static func valueEnds(in text: ArraySlice<UInt8>) -> [Int] {
        var ends = [text.startIndex]
        guard text.first != UInt8(ascii: ".") else { return ends }
        var rest = text
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                guard rest.count >= 2, rest.prefix(2).allSatisfy("0123456789ABCDEF".utf8.contains) else { break }
                rest.removeFirst(2)
            } else if !PercentEncoding.isUnreserved(byte) {
                break
            }
            ends.append(rest.startIndex)
        }
        return ends
    }

    private static func dateEnd(_ field: UInt8, in text: ArraySlice<UInt8>) -> Int? {
        switch Unicode.Scalar(field) {
        case "Y": numberEnd(in: text, width: 4, 1970...9999)
        case "m": numberEnd(in: text, width: 2, 1...12)
        case "d": numberEnd(in: text, width: 2, 1...31)
        case "H": numberEnd(in: text, width: 2, 0...23)
        case "M", "S": numberEnd(in: text, width: 2, 0...59)
        case "j": numberEnd(in: text, width: 3, 1...366)
        case "L": numberEnd(in: text, width: 3, 0...999)
        case "s": numberEnd(in: text, width: 10, 0...Int.max)
        default:
            text.first == UInt8(ascii: "+") || text.first == UInt8(ascii: "-")
                ? numberEnd(in: text.dropFirst(), width: 4, 0...2359) : nil
        }
    }

    private static func numberEnd(in text: ArraySlice<UInt8>, width: Int, _ range: ClosedRange<Int>) -> Int? {
        let digits = text.prefix(width)
        guard digits.count == width, digits.allSatisfy({ (0x30...0x39).contains($0) }) else { return nil }
        return range.contains(digits.reduce(0) { $0 * 10 + Int($1 - 0x30) }) ? digits.endIndex : nil
    }
}
