import CPCRE2
import Synchronization

/// A regular expression of a rule or a ban. What it is matched with comes from outside, so the work is bounded.
///
/// Nothing changes after `init`; PCRE2 allows the use of the compiled code from many threads at once.
package final class AccessPattern: Sendable {
    /// No other pattern has it, also none that is gone.
    let number: UInt64
    let sourceHash: UInt64
    private static let numbers = Atomic<UInt64>(0)
    /// Owned: freed by `deinit`.
    private nonisolated(unsafe) let code: OpaquePointer
    private nonisolated(unsafe) let limits: OpaquePointer

    package init(_ source: String) throws(AccessRuleError) {
        var error: CInt = 0
        var offset = 0
        let bytes = source.bytes
        guard bytes.count <= 4096, let code = pcre2_compile_8(bytes, bytes.count, 0, &error, &offset, nil),
            let limits = pcre2_match_context_create_8(nil)
        else { throw AccessRuleError("\"\(source)\" is not a valid regular expression (at byte \(offset))") }
        // A fifth of a millisecond: strangers choose the names, which are short where they are meant well.
        pcre2_set_match_limit_8(limits, 10_000)
        pcre2_set_depth_limit_8(limits, 1000)
        self.code = code
        sourceHash = ContentHash.of(bytes)
        self.limits = limits
        number = Self.numbers.wrappingAdd(1, ordering: .relaxed).newValue
    }

    deinit {
        pcre2_match_context_free_8(limits)
        pcre2_code_free_8(code)
    }

    /// - Parameter unclear: the answer for a text that takes more work than may be spent on it: whoever sends such a text
    ///   chooses it, so it must be the answer that lets nobody in.
    package func matches(_ text: String, unclear: Bool) -> Bool { matches(text) ?? unclear }

    /// - Returns: nil for such a text. Finding that out takes milliseconds.
    func matches(_ text: String) -> Bool? {
        guard let data = pcre2_match_data_create_from_pattern_8(code, nil) else { return nil }
        defer { pcre2_match_data_free_8(data) }
        let bytes = text.bytes
        let result = pcre2_match_8(code, bytes, bytes.count, 0, 0, data, limits)
        return result >= 0 ? true : result == PCRE2_ERROR_NOMATCH ? false : nil
    }
}
