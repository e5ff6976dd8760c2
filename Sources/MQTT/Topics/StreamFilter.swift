/// The filter of a subscription to a stream: `$stream/name`, `$stream/name/filter`, or `$s/offset/filter`.
/// [EMQX 6: MQTT streams]
package struct StreamFilter: Sendable, Equatable {
    /// Nil in the form `$s/…`.
    package let name: String?
    /// Nil in the form `$stream/…`.
    package let offset: String?
    /// Nil for the whole stream.
    package let filter: String?

    /// - Returns: nil for any other filter.
    package init?(_ text: String) {
        guard text.utf8.starts(with: "$s".utf8) else { return nil }
        let parts = text.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 2, omittingEmptySubsequences: false)
            .map { String(Substring($0)) }
        guard parts.count > 1, parts[0] == "$stream" || parts[0] == "$s" else { return nil }
        name = parts[0] == "$stream" ? parts[1] : nil
        offset = parts[0] == "$s" ? parts[1] : nil
        filter = parts.count > 2 ? parts[2] : nil
    }
}
