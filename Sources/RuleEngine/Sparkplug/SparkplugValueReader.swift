import Buffers

/// Gives a metric's value the type that its datatype says. [Sparkplug 3.0 §6.4.17]
enum SparkplugValueReader {
    /// The member of `oneof value` that is set.
    static func field(of metric: SparkplugFields) -> Member? {
        metric.object.members.first { $0.key.suffix(6).elementsEqual(Value.string("_value").bytes) }
    }

    /// - Returns: undefined if the metric has no value, or one that cannot be read without a datatype, or a malformed array.
    static func value(of metric: SparkplugFields, as datatype: SparkplugDatatype?, in arena: Arena)
        throws(EvaluationError) -> Value
    {
        if metric["is_null"].isTrue { return .null }
        guard let field = field(of: metric) else { return .undefined }
        if let bits = SparkplugFields.unsigned(field.value) {
            guard let datatype else { return mayBeNegative(bits) ? .undefined : field.value }
            return datatype.isSigned ? signed(bits, datatype) : field.value
        }
        guard compareBytes(field.key, Value.string("bytes_value").bytes) == 0 else { return field.value }
        guard let datatype else { return .undefined }
        switch datatype.element {
        case nil: return field.value
        case .boolean: return try booleans(field.value.bytes, arena)
        case .string: return try strings(field.value.bytes, arena)
        case let element?: return try numbers(field.value.bytes, element, arena)
        }
    }

    /// Whether its highest bit is the sign of some integer type.
    private static func mayBeNegative(_ bits: UInt64) -> Bool {
        let width = 64 - bits.leadingZeroBitCount
        return width >= 8 && width.nonzeroBitCount == 1
    }

    /// Senders write -1 of an Int8 as 0xFFFFFFFF or as 0xFF.
    private static func signed(_ bits: UInt64, _ datatype: SparkplugDatatype) -> Value {
        let unused = 64 - 8 * datatype.byteCount
        return .integer(Int(truncatingIfNeeded: bits << unused) >> unused)
    }

    private static func littleEndian(_ bytes: Slice<Bytes>) -> UInt64 {
        bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    private static func numbers(_ bytes: Bytes, _ datatype: SparkplugDatatype, _ arena: Arena)
        throws(EvaluationError) -> Value
    {
        let size = datatype.byteCount
        guard bytes.count % size == 0 else { return .undefined }
        let elements = try arena.allocate(Value.self, count: bytes.count / size)
        for index in elements.indices {
            let bits = littleEndian(bytes[index * size..<(index + 1) * size])
            elements[index] =
                switch datatype {
                case .float: .single(Float(bitPattern: UInt32(bits)))
                case .double: .double(Double(bitPattern: bits))
                default: datatype.isSigned ? signed(bits, datatype) : try .unsigned(bits, in: arena)
                }
        }
        return .array(UnsafeBufferPointer(elements))
    }

    /// Their number in four bytes, and then one bit for each, from the highest.
    private static func booleans(_ bytes: Bytes, _ arena: Arena) throws(EvaluationError) -> Value {
        guard bytes.count >= 4, case let count = Int(littleEndian(bytes[..<4])), count <= (bytes.count - 4) * 8 else {
            return .undefined
        }
        let elements = try arena.allocate(Value.self, count: count)
        for index in 0..<count { elements[index] = .boolean(bytes[4 + index / 8] & (0x80 >> (index % 8)) != 0) }
        return .array(UnsafeBufferPointer(elements))
    }

    /// Each ends with a zero byte.
    private static func strings(_ bytes: Bytes, _ arena: Arena) throws(EvaluationError) -> Value {
        guard bytes.last ?? 0 == 0 else { return .undefined }
        let elements = try arena.allocate(Value.self, count: bytes.count { $0 == 0 })
        var start = 0
        for index in elements.indices {
            let text = bytes[start...].prefix { $0 != 0 }
            elements[index] = .string(Bytes(rebasing: text))
            start += text.count + 1
        }
        return .array(UnsafeBufferPointer(elements))
    }
}
