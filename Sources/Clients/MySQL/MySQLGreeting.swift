import ConfigSchema

/// The server's first packet. [MySQL protocol, "Protocol::HandshakeV10"]
struct MySQLGreeting {
    /// A real one has about 100 bytes, and an error at most 520.
    static let maxBytes = 1024

    let offersTLS: Bool
    /// The server's default.
    let loginPlugin: String

    /// Nil if the packet is incomplete.
    /// - Throws: the server's refusal, such as that of a connection too many.
    init?(_ bytes: ArraySlice<UInt8>, from address: ServerAddress) throws(MySQLError) {
        func number(_ bytes: ArraySlice<UInt8>) -> Int { bytes.reversed().reduce(0) { $0 << 8 | Int($1) } }
        let foreign = MySQLError(
            .connection, "the server at \(address) does not speak MySQL's protocol; check the port")
        guard bytes.count >= 4 else { return nil }
        let length = number(bytes.prefix(3))
        guard length <= Self.maxBytes - 4 else { throw foreign }
        let packet = bytes.dropFirst(4).prefix(length)
        guard packet.count == length else { return nil }
        if packet.first == 0xFF {
            let text = packet.dropFirst(3)
            let message = text.dropFirst(text.first == UInt8(ascii: "#") ? 6 : 0)
            let code = number(packet.dropFirst().prefix(2))
            throw MySQLError(.connection, String(decoding: message, as: UTF8.self), code: code)
        }
        // The version's zero byte, the connection's id, 8 bytes of the challenge and a filler precede the capabilities.
        let capabilities = packet.drop { $0 != 0 }.dropFirst(14).prefix(2)
        guard packet.first == 10, capabilities.count == 2 else { throw foreign }
        offersTLS = number(capabilities) & 0x800 != 0
        loginPlugin = String(decoding: packet.split(separator: 0).last ?? [], as: UTF8.self)
    }
}
