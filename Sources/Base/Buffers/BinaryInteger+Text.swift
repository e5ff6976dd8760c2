extension BinaryInteger {
    /// The number with the words that agree with it: `1 row`, `2 rows`; `1 row is`, `2 rows are`.
    /// - Parameter plural: by default the singular with an `s`.
    package func counting(_ singular: String, _ plural: String? = nil) -> String {
        "\(self) \(self == 1 ? singular : plural ?? singular + "s")"
    }

    /// The number with leading zeros up to `width` characters.
    package func zeroPadded(to width: Int, radix: Int = 10, uppercase: Bool = false) -> String {
        let digits = String(self, radix: radix, uppercase: uppercase)
        return String(repeating: "0", count: Swift.max(0, width - digits.utf8.count)) + digits
    }
}
