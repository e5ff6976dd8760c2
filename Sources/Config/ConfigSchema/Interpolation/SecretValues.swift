import Synchronization

/// What variables, files and secrets have brought into the texts of one load, so that nothing that is said of these texts shows it.
package final class SecretValues: Sendable {
    private struct Values {
        var long: Set<String> = []
        /// Of `${secret:…}`, whatever their length.
        var stored: Set<String> = []
        /// `long` with the longest first; nil until it is needed.
        var sorted: [String]?
        var short: [SourceLine: Set<String>] = [:]
        /// By file, the texts that have a placeholder instead of a secret.
        var placeholders: [String: Set<ClosedRange<SourcePosition>>] = [:]
    }

    /// From this length on a value is no ordinary word: it is hidden wherever it shows, a part of that length as well. Shorter ones are hidden as
    /// whole words, in what is said of their own lines.
    private static let telling = 8
    private static let least = 4

    private let values = Mutex(Values())

    package init() {}

    /// - Parameters:
    ///   - node: as it is written.
    ///   - texts: what took the place of its references.
    func add(_ node: YAMLNode, _ texts: [String]) {
        let last = node.start.line + (node.text?.utf8.count { $0 == UInt8(ascii: "\n") } ?? 0) + 1
        values.withLock { values in
            for text in Set(texts) {
                if text.contains(SecretSource.placeholder) {
                    values.placeholders[node.source.name, default: []].insert(node.start...max(node.start, node.end))
                }
                let length = text.prefix(Self.telling).count
                if length == Self.telling {
                    if values.long.insert(text).inserted { values.sorted = nil }
                } else if length >= Self.least {
                    for line in node.start.line...last {
                        values.short[SourceLine(file: node.source.name, line: line), default: []].insert(text)
                    }
                }
            }
        }
    }

    func add(stored value: String) { values.withLock { _ = $0.stored.insert(value) } }

    /// The values of `${secret:…}`.
    package var storedValues: [String] { values.withLock { Array($0.stored) } }

    /// The values to hide in requests and responses: stored secrets, and others that are too long to be ordinary words.
    package var maskedValues: [String] { values.withLock { Array($0.long.union($0.stored)) } }

    /// Whether it only says that a secret's placeholder is not what the key takes, such as a number.
    package func isAboutPlaceholder(_ problem: ConfigProblem) -> Bool {
        [.badValue, .wrongType, .outOfRange].contains(problem.code)
            && values.withLock { $0.placeholders[problem.file] ?? [] }.contains { $0.contains(problem.position) }
    }

    /// The findings, with asterisks where they would show one of the values.
    package func hidden(in problems: [ConfigProblem]) -> [ConfigProblem] {
        let (long, short) = current
        guard !long.isEmpty || !short.isEmpty else { return problems }
        return problems.map { problem in
            let near = short[SourceLine(problem)] ?? []
            var problem = problem
            problem.message = Self.hide(long, near, in: problem.message)
            problem.hint = problem.hint.map { Self.hide(long, near, in: $0) }
            return problem
        }
    }

    /// The long values with the longest first, and the short ones.
    private var current: (long: [String], short: [SourceLine: Set<String>]) {
        values.withLock { values in
            let sorted = values.sorted ?? values.long.sorted { ($0.utf8.count, $0) > ($1.utf8.count, $1) }
            values.sorted = sorted
            return (sorted, values.short)
        }
    }

    private static func hide(_ long: [String], _ near: Set<String>, in text: String) -> String {
        var text = text
        for value in long { text = text.replacing(value, with: "******") }
        var result = ""
        var word = ""
        func isWord(_ character: Character) -> Bool { character.isLetter || character.isNumber || character == "_" }
        func end() {
            // A token of the value, such as a name that begins behind its first digit.
            let isPart = word.count >= telling && long.contains { $0.contains(word) }
            result += isPart || near.contains(word) ? "******" : word
            word = ""
        }
        for character in text {
            if isWord(character) {
                word.append(character)
            } else {
                end()
                result.append(character)
            }
        }
        end()
        return result
    }
}
