import ConfigSchema
import EMQXSyntax

/// An environment variable of EMQX's container.
struct Variable {
    let name: String
    let value: String
    let place: Place
}

/// A `.env` file: `NAME=value` or `NAME: value` lines, with Compose's quotes, comments and references.
enum VariableFile {
    static func isOne(_ file: InputFile) -> Bool {
        let parts = file.name.lowercased().split(separator: ".")
        return parts.contains("env") && !["conf", "hocon", "json", "gz", "tgz"].contains(parts.last)
    }

    /// - Parameter known: the variables that its references may name, which win over its own.
    /// - Parameter isWanted: other variables are skipped if they refer to one that is not set.
    static func read(_ source: SourceFile, known: [String: String], isWanted: (String) -> Bool = { _ in false }) throws
        -> [Variable]
    {
        var variables: [Variable] = []
        var visible = known
        var rest = source.bytes[...]
        while !rest.isEmpty {
            let place = Place(source: source, offset: rest.startIndex)
            let line = rest.prefix(while: isInLine)
            let head = line.prefix { !"=:".utf8.contains($0) }
            let words = String(decoding: head, as: UTF8.self).split(whereSeparator: \.isWhitespace)
            guard head.count < line.count, let name = words.last.map(String.init), !words[0].hasPrefix("#") else {
                rest = rest.dropFirst(line.count + 1)
                continue
            }
            rest = rest.dropFirst(head.count + 1).drop { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
            let (text, isLiteral) = try value(&rest, at: place)
            do {
                let value = isLiteral ? text : try ComposeInterpolation(variables: visible).resolve(text, at: place)
                variables.append(Variable(name: name, value: value, place: place))
                visible[name] = known[name] ?? value
            } catch { if isWanted(name) { throw error } }
        }
        return variables
    }

    private static func isInLine(_ byte: UInt8) -> Bool { !"\r\n".utf8.contains(byte) }

    /// Also takes the rest of the value's last line.
    private static func value(_ rest: inout ArraySlice<UInt8>, at place: Place) throws -> (
        text: String, isLiteral: Bool
    ) {
        defer { rest = rest.drop(while: isInLine).dropFirst() }
        guard let quote = rest.first, "'\"".utf8.contains(quote) else {
            let line = rest.prefix(while: isInLine)
            var text = line[..<(line.firstRange(of: " #".utf8)?.lowerBound ?? line.endIndex)]
            while let last = text.last, last <= UInt8(ascii: " ") { text.removeLast() }
            return (String(decoding: text, as: UTF8.self), false)
        }
        let isLiteral = quote == UInt8(ascii: "'")
        let escapes: [Unicode.Scalar: String] =
            isLiteral ? ["'": "'"] : ["\"": "\"", "\\": "\\", "n": "\n", "t": "\t", "$": "$$"]
        var text: [UInt8] = []
        rest.removeFirst()
        while let byte = rest.popFirst() {
            if byte == quote { return (String(decoding: text, as: UTF8.self), isLiteral) }
            if byte == UInt8(ascii: "\\"), let escaped = rest.first.flatMap({ escapes[Unicode.Scalar($0)] }) {
                text += escaped.utf8
                rest.removeFirst()
            } else {
                text.append(byte)
            }
        }
        throw ImportFailure(.malformedInput, "the value is not terminated", hint: "add the closing quote", at: place)
    }
}
