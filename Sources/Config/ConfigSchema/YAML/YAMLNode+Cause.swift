/// Slips of typing that make a value or a key something other than it looks like. Errors name them in their hints.
extension YAMLNode {
    /// Why this scalar, or the first key of this mapping, may not be what its author sees; nil when nothing is suspicious.
    var likelyCause: String? {
        if let first = entries?.first { return first.key.likelyCause }
        guard let text, !holdsSecret else { return nil }
        if let character = text.unicodeScalars.prefix(200).lazy.compactMap(LookalikeCharacter.init).first {
            return character.note(subject: "it")
        }
        // `# note` after a wrong value is an ordinary comment.
        return comment.flatMap { $0.count == 1 || $0.dropFirst().first != UInt8(ascii: " ") ? commentCause : nil }
    }

    /// Says that a YAML comment ends this unquoted scalar; nil when none does.
    package var commentCause: String? { comment.map { _ in Self.commentNote } }

    static let commentNote = "\" #\" begins a YAML comment: quote the whole value if \"#\" is part of it"

    /// The comment that follows an unquoted scalar on its line, from its `#` on.
    private var comment: ArraySlice<UInt8>? {
        guard kind == .scalar, style == .plain, !source.isVariable, end.line <= source.lineCount else { return nil }
        let rest = source.bytes[source.byteOffset(of: end)..<source.lineEnd(end.line)].drop { $0 == 0x20 || $0 == 0x09 }
        return rest.first == UInt8(ascii: "#") ? rest : nil
    }
}
