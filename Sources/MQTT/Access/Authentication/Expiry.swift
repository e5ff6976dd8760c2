/// When a client's credentials expire, and what happens then.
package struct Expiry: Sendable {
    /// Seconds since 1970. As milliseconds it fits an `Int64`.
    package let seconds: Int64
    /// When false, the client stays connected and loses the rights that its credentials gave it.
    package let disconnects: Bool

    /// A time of 13 digits or more is in milliseconds or a smaller unit. Read as seconds it would never be reached.
    private static let maxSeconds: Int64 = 999_999_999_999

    /// - Parameters:
    ///   - name: of the claim, for the error.
    ///   - seconds: nil if the claim is not a number.
    package init(_ name: String, seconds: Int64?, disconnects: Bool) throws(AccessFailure) {
        guard let seconds, (0...Self.maxSeconds).contains(seconds) else {
            throw AccessFailure("\(name) must be a number of seconds (not milliseconds) since 1970")
        }
        self.seconds = seconds
        self.disconnects = disconnects
    }
}
