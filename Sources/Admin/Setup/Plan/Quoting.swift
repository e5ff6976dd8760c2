extension String {
    var hasControlCharacters: Bool { unicodeScalars.contains { $0.properties.generalCategory == .control } }

    /// One word of a POSIX shell.
    var shellWord: String {
        let isPlain = allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-+:@".contains($0)) }
        guard isEmpty || !isPlain else { return self }
        // By scalars, since a quote and a combining mark are one character.
        return "'" + unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }.joined() + "'"
    }

    /// The program of `ExecStart=`. ``PlanCheck`` has refused the characters that systemd cannot take there.
    var systemdWord: String {
        let text = unicodeScalars.map { $0 == "%" ? "%%" : String($0) }.joined()
        return unicodeScalars.contains(" ") ? "\"\(text)\"" : text
    }
}
