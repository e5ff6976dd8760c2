import Buffers

// The bits of a numeric, boolean or enum field on the wire, and its value.
extension ProtobufField {
    /// A varint that is too large for its field is truncated, as in Google's parsers.
    @inline(__always)
    func value(ofBits bits: UInt64, in arena: Arena) throws(EvaluationError) -> Value {
        let low = UInt32(truncatingIfNeeded: bits)
        switch kind {
        case .double: return .double(Double(bitPattern: bits))
        case .float: return .single(Float(bitPattern: low))
        case .int32, .sfixed32: return .integer(Int(Int32(bitPattern: low)))
        case .int64, .sfixed64: return .integer(Int(truncatingIfNeeded: bits))
        case .uint32, .fixed32: return .integer(Int(low))
        case .uint64, .fixed64: return try .unsigned(bits, in: arena)
        case .sint32: return .integer(Int(low >> 1) ^ -Int(low & 1))
        case .sint64: return .integer(Int(truncatingIfNeeded: (bits >> 1) ^ (0 &- (bits & 1))))
        case .bool: return .boolean(bits != 0)
        case .enumeration: return enumeration.unsafelyUnwrapped.pointee.value(of: Int32(bitPattern: low))
        case .string, .bytes, .message, .group, .map, .skipped: preconditionFailure("The field holds no number.")
        }
    }

    /// - Parameter key: of a map: a string, a boolean or an integer of 64 bits.
    static func text(ofKey key: Value, in arena: Arena) throws(EvaluationError) -> Bytes {
        guard key.isInteger else { return key.name }
        var rest = key.kind == .integer ? key.integer.magnitude : key.magnitude[0]
        let text = try arena.bytes(count: 20)
        var start = text.count
        repeat {
            start -= 1
            text[start] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest /= 10
        } while rest > 0
        if key.kind == .integer, key.integer < 0 {
            start -= 1
            text[start] = UInt8(ascii: "-")
        }
        return Bytes(rebasing: text[start...])
    }

    /// - Throws: ``EvaluationError/encodePayload(_:)`` for a value of another type, or outside the field's range.
    func bits(of value: Value, in arena: Arena) throws(EvaluationError) -> UInt64 {
        switch kind {
        case .double: return try Self.double(value, arena).bitPattern
        case .float:
            let wide = try Self.double(value, arena)
            guard Float(wide).isFinite || !wide.isFinite else {
                throw ProtobufEncoder.expected("a number in the range of a float")
            }
            return UInt64(Float(wide).bitPattern)
        case .int32, .sfixed32: return UInt64(truncatingIfNeeded: try Self.integer(Int32.self, value, arena))
        case .int64, .sfixed64: return UInt64(truncatingIfNeeded: try Self.integer(Int64.self, value, arena))
        case .uint32, .fixed32: return UInt64(try Self.integer(UInt32.self, value, arena))
        case .uint64, .fixed64: return try Self.integer(UInt64.self, value, arena)
        case .sint32: return Self.zigzag(Int64(try Self.integer(Int32.self, value, arena)))
        case .sint64: return Self.zigzag(try Self.integer(Int64.self, value, arena))
        case .bool:
            // EMQX takes 0 and 1 too.
            guard value.kind == .boolean || (value.kind == .integer && value.bits <= 1) else {
                throw ProtobufEncoder.expected("true or false")
            }
            return value.bits
        case .enumeration: return UInt64(truncatingIfNeeded: try enumNumber(value, arena))
        case .string, .bytes, .message, .group, .map, .skipped: preconditionFailure("The field holds no number.")
        }
    }

    private static func zigzag(_ number: Int64) -> UInt64 { UInt64(bitPattern: (number &<< 1) ^ (number >> 63)) }

    private func enumNumber(_ value: Value, _ arena: Arena) throws(EvaluationError) -> Int32 {
        let type = enumeration.unsafelyUnwrapped.pointee
        if value.isText, let number = type.number(named: value.bytes) { return number }
        if try Self.number(value, arena).isNumber { return try Self.integer(Int32.self, value, arena) }
        let name = String(decoding: type.name, as: UTF8.self)
        throw ProtobufEncoder.expected(
            "a value of \(name)" + ProtobufEncoder.hint(for: value.bytes, among: type.byName.map(\.name)))
    }

    private static func integer<Integer: FixedWidthInteger>(
        _: Integer.Type, _ value: Value, _ arena: Arena
    ) throws(EvaluationError) -> Integer {
        let number = try number(value, arena)
        let exact: Integer? =
            switch number.kind {
            case .integer: Integer(exactly: number.integer)
            case .float: Integer(exactly: number.float)
            case .bigInteger where number.flag == 0 && number.count == 1: Integer(exactly: number.magnitude[0])
            default: nil
            }
        guard let exact else { throw ProtobufEncoder.expected("an integer from \(Integer.min) to \(Integer.max)") }
        return exact
    }

    private static func double(_ value: Value, _ arena: Arena) throws(EvaluationError) -> Double {
        let number = try number(value, arena)
        if number.kind == .float { return number.float }
        if number.kind == .integer { return Double(number.integer) }
        if let wide = BigInteger(number)?.nearestDouble, wide.isFinite { return wide }
        func spells(_ special: Double) -> Bool { isSameKey(value.bytes, Value.double(special).bytes) }
        if spells(.nan) { return .nan }
        if spells(.infinity) { return .infinity }
        if spells(-.infinity) { return -.infinity }
        throw ProtobufEncoder.expected("a number")
    }

    /// Text in the form of a JSON number counts as that number, as in protobuf's JSON mapping.
    private static func number(_ value: Value, _ arena: Arena) throws(EvaluationError) -> Value {
        guard value.isText, value.count <= 400, let first = value.bytes.first,
            first == UInt8(ascii: "-") || first &- UInt8(ascii: "0") <= 9
        else { return value }
        return try JSON.decodeIfValid(value.bytes, in: arena)
    }
}
