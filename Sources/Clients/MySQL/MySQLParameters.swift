package import Buffers
import CMariaDB

/// Typed values for the `?` of statements. They are copies, in one buffer.
package struct MySQLParameters: Sendable {
    package enum Value {
        case null
        case integer(Int64)
        case float(Double)
        /// UTF-8.
        case text(Bytes)
        case binary(Bytes)
    }

    private var bytes: [UInt8] = []
    private var entries: [(type: UInt32, start: Int, count: Int)] = []

    package init(capacity: Int = 0, bytes: Int = 0) {
        entries.reserveCapacity(capacity)
        self.bytes.reserveCapacity(bytes)
    }

    package var count: Int { entries.count }

    package mutating func append(_ value: Value) {
        switch value {
        case .null: append(Bytes(start: nil, count: 0), as: MYSQL_TYPE_NULL)
        case .integer(let number): withUnsafeBytes(of: number) { appendAligned($0, as: MYSQL_TYPE_LONGLONG) }
        case .float(let number): withUnsafeBytes(of: number) { appendAligned($0, as: MYSQL_TYPE_DOUBLE) }
        case .text(let text): append(text, as: MYSQL_TYPE_STRING)
        case .binary(let data): append(data, as: MYSQL_TYPE_BLOB)
        }
    }

    /// An upper bound of what these values add to a packet: each has a type, a length and a null bit.
    package func packetBytes(of range: Range<Int>) -> Int {
        var sum = 0
        for index in range { sum += entries[index].count + 12 }
        return sum
    }

    /// The value as SQL that reads the same in every `sql_mode`. A text is written in hexadecimal digits.
    package func literal(at index: Int) -> String {
        let entry = entries[index]
        return bytes.withUnsafeBytes { bytes in
            let value = Bytes(rebasing: bytes[entry.start..<entry.start + entry.count])
            switch enum_field_types(entry.type) {
            case MYSQL_TYPE_NULL: return "NULL"
            case MYSQL_TYPE_LONGLONG: return String(value.loadUnaligned(as: Int64.self))
            case MYSQL_TYPE_DOUBLE:
                let digits = String(value.loadUnaligned(as: Double.self))
                // Without an exponent it would be a decimal.
                return digits.contains("e") ? digits : digits + "e0"
            case MYSQL_TYPE_BLOB: return Self.literal(value, characterSet: "binary")
            default: return Self.literal(value, characterSet: "utf8mb4")
            }
        }
    }

    package static func literal(_ text: String) -> String { literal(text.utf8, characterSet: "utf8mb4") }

    private static func literal(_ bytes: some Collection<UInt8>, characterSet: String) -> String {
        "_\(characterSet) X'\([UInt8](bytes).hexadecimal)'"
    }

    func types(of range: Range<Int>) -> [UInt32] { entries[range].map(\.type) }

    /// Notes the types of the values that are not NULL.
    /// - Returns: false if one differs from the type that was noted at its position.
    func noteTypes(of range: Range<Int>, in known: inout [UInt32?]) -> Bool {
        for (position, entry) in zip(known.indices, entries[range]) where entry.type != MYSQL_TYPE_NULL.rawValue {
            guard known[position] ?? entry.type == entry.type else { return false }
            known[position] = entry.type
        }
        return true
    }

    /// - Parameter binds: room for the range. They point into this value until `body` returns.
    func bind(_ range: Range<Int>, to binds: UnsafeMutablePointer<MYSQL_BIND>, during body: () -> Void) {
        let lengthOffset = MemoryLayout<MYSQL_BIND>.offset(of: \.buffer_length) ?? 0
        bytes.withUnsafeBytes { bytes in
            var bind = binds
            for entry in entries[range] {
                bind.pointee.buffer_type = enum_field_types(entry.type)
                // To the library, a value without an address is NULL.
                bind.pointee.buffer = UnsafeMutableRawPointer(mutating: bytes.baseAddress?.advanced(by: entry.start))
                bind.pointee.buffer_length = UInt(entry.count)
                bind.pointee.length = (UnsafeMutableRawPointer(bind) + lengthOffset).assumingMemoryBound(to: UInt.self)
                bind += 1
            }
            body()
        }
    }

    private mutating func appendAligned(_ number: Bytes, as type: enum_field_types) {
        bytes.append(contentsOf: repeatElement(0, count: -bytes.count & 7))
        append(number, as: type)
    }

    private mutating func append(_ value: Bytes, as type: enum_field_types) {
        // An empty text needs an address too.
        if bytes.isEmpty { bytes.append(contentsOf: repeatElement(0, count: 8)) }
        entries.append((type.rawValue, bytes.count, value.count))
        bytes.append(contentsOf: value)
    }
}
