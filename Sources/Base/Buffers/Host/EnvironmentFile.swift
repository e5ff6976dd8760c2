/// Reads `NAME=value` lines as systemd's `EnvironmentFile` does: with quotes, backslashes and comment lines, and without
/// any expansion.
package enum EnvironmentFile {
    /// Like systemd, it ignores lines that are not assignments.
    package static func variables(in bytes: [UInt8]) -> [String: String] {
        var variables: [String: String] = [:]
        var rest = String(decoding: bytes, as: UTF8.self)[...]
        while !rest.isEmpty {
            let line = rest.prefix { !$0.isNewline }
            guard let equals = line.firstIndex(of: "="), let first = line.trimmingWhitespace.first,
                !"#;".contains(first)
            else {
                rest = rest[line.endIndex...].dropFirst()
                continue
            }
            rest = rest[equals...].dropFirst()
            variables[String(line[..<equals].trimmingWhitespace)] = value(&rest)
        }
        return variables
    }

    /// Quoted parts, and then an unquoted one, in which a quote is an ordinary character.
    private static func value(_ rest: inout Substring) -> String {
        var value = ""
        while true {
            rest = rest.drop { $0 == " " || $0 == "\t" }
            guard let quote = rest.first, quote == "\"" || quote == "'" else { break }
            rest.removeFirst()
            while let character = rest.popFirst(), character != quote {
                guard quote == "\"", character == "\\", let next = rest.popFirst() else {
                    value.append(character)
                    continue
                }
                if !next.isNewline { value += "\"\\`$".contains(next) ? "\(next)" : "\\\(next)" }
            }
        }
        var spaces = ""
        while let character = rest.popFirst(), !character.isNewline {
            guard character != " ", character != "\t" else {
                spaces.append(character)
                continue
            }
            value += exchange(&spaces, with: "")
            if let next = character == "\\" ? rest.popFirst() : character, !next.isNewline { value.append(next) }
        }
        return value
    }
}
