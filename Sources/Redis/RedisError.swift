/// Why a command has no result.
package struct RedisError: Error, CustomStringConvertible {
    package enum Kind: Sendable {
        /// The connection could not be opened, or has ended, or its server is no longer the one to use.
        case connection
        case timeout
        /// The key holds a value of another type. The connection works for other keys.
        case data
        /// Any other refusal, such as a missing permission.
        case command
    }

    package let kind: Kind
    package let description: String

    /// Whether a connection was refused because the server has too many.
    package var isConnectionLimit: Bool { fatalError("placeholder") }
}
