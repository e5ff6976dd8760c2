import Buffers

/// A character that input methods, word processors and web pages put in place of one of YAML's.
struct LookalikeCharacter {
    let scalar: Unicode.Scalar
    private let name: String
    /// What to type instead; empty for nothing.
    private let meant: String

    private static let known: [Unicode.Scalar: (name: String, meant: String)] = [
        "：": ("a full-width colon", ": "), "，": ("a full-width comma", ","), "、": ("an ideographic comma", ","),
        "\u{A0}": ("a no-break space", " "), "\u{202F}": ("a narrow no-break space", " "),
        "\u{2007}": ("a no-break figure space", " "), "\u{3000}": ("a full-width space", " "),
        "\u{200B}": ("a zero-width space", ""), "\u{2060}": ("an invisible word joiner", ""),
        "\u{FEFF}": ("a byte order mark", ""), "–": ("an en dash", "-"), "—": ("an em dash", "-"),
        "−": ("a minus sign", "-"), "•": ("a bullet", "-"), "“": ("a typographic quote", "\""),
        "”": ("a typographic quote", "\""), "‘": ("a typographic quote", "'"), "’": ("a typographic quote", "'"),
        "【": ("a full-width bracket", "["), "】": ("a full-width bracket", "]"),
    ]

    init?(_ scalar: Unicode.Scalar) {
        guard !scalar.isASCII else { return nil }
        self.scalar = scalar
        if let known = Self.known[scalar] {
            (name, meant) = known
        } else if (0xFF01...0xFF5E).contains(scalar.value), let ascii = Unicode.Scalar(scalar.value - 0xFEE0) {
            (name, meant) = ("a full-width character", String(ascii))
        } else if scalar.properties.generalCategory == .spaceSeparator {
            (name, meant) = ("a typographic space", " ")
        } else {
            return nil
        }
    }

    /// `it has a full-width colon (U+FF1A): type ": " instead`, for the subject `it`.
    func note(subject: String) -> String {
        let code = "U+" + scalar.value.zeroPadded(to: 4, radix: 16, uppercase: true)
        let fix =
            meant.isEmpty
            ? "delete it"
            : meant == " " ? "type an ordinary space instead" : "type \(meant == "\"" ? meant : "\"\(meant)\"") instead"
        return "\(subject) has \(name) (\(code)): \(fix)"
    }
}
