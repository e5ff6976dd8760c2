extension String {
    /// For the log: control characters as `\u{…}`, so that a name can't write lines of its own, or turn those there are around.
    package var escaped: String {
        unicodeScalars.contains(where: \.isHarmful)
            ? unicodeScalars.map { $0.isHarmful ? $0.escaped(asASCII: true) : String($0) }.joined() : self
    }

    /// For the log: ``escaped``, and cut after 128 Unicode scalars.
    package var bounded: String {
        let shown = String(unicodeScalars.prefix(128))
        return shown.escaped + (shown.utf8.count < utf8.count ? "…" : "")
    }
}

extension Unicode.Scalar {
    fileprivate var isHarmful: Bool {
        switch value {
        case 0..<0x20, 0x7F...0x9F: true
        // Line and paragraph separators, and what changes the direction of writing.
        case 0x061C, 0x200E...0x200F, 0x2028...0x202E, 0x2066...0x2069: true
        default: false
        }
    }
}
