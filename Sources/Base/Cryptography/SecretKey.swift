/// An HMAC key. Printing it does not reveal it.
package struct SecretKey: Sendable, CustomStringConvertible {
    let bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// A new key of 256 bits.
    package static func random() -> SecretKey { SecretKey(SecureRandom.bytes(count: 32)) }

    package var description: String { "******" }
}
