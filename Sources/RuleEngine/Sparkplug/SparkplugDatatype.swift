/// The type of a metric's value. [Sparkplug 3.0 §6.4.16]
enum SparkplugDatatype: Int, CaseIterable {
    case int8 = 1, int16, int32, int64, uint8, uint16, uint32, uint64
    case float, double, boolean, string, dateTime, text, uuid, dataSet, bytes, file, template
    case int8Array = 22, int16Array, int32Array, int64Array, uint8Array, uint16Array, uint32Array, uint64Array
    case floatArray, doubleArray, booleanArray, stringArray, dateTimeArray

    static let oneOfEachField: [Self] = [
        .int32, .int64, .float, .double, .boolean, .string, .bytes, .dataSet, .template,
    ]
    /// In lower case.
    private static let names = allCases.map { (text: Array("\($0)".lowercased().utf8), datatype: $0) }

    /// - Parameter value: its number, or its name in any case.
    init?(_ value: Value) {
        guard value.isText else {
            guard value.kind == .integer else { return nil }
            self.init(rawValue: value.integer)
            return
        }
        let found = Self.names.first { name in
            name.text.elementsEqual(value.bytes) { $0 == ((0x41...0x5A).contains($1) ? $1 | 0x20 : $1) }
        }
        guard let found else { return nil }
        self = found.datatype
    }

    /// The type of an array's elements.
    var element: SparkplugDatatype? {
        switch self {
        case .dateTimeArray: .dateTime
        default: rawValue < Self.int8Array.rawValue ? nil : Self(rawValue: rawValue - Self.int8Array.rawValue + 1)
        }
    }

    /// The size of a number; 0 for other types.
    var byteCount: Int {
        switch self {
        case .int8, .uint8: 1
        case .int16, .uint16: 2
        case .int32, .uint32, .float: 4
        case .int64, .uint64, .double, .dateTime: 8
        default: 0
        }
    }

    var isSigned: Bool { rawValue <= Self.int64.rawValue }
    var isInteger: Bool { rawValue <= Self.uint64.rawValue || self == .dateTime }

    /// The field of a metric that holds such a value.
    var field: StaticString {
        switch self {
        case .int8, .int16, .int32, .uint8, .uint16, .uint32: "int_value"
        case .int64, .uint64, .dateTime: "long_value"
        case .float: "float_value"
        case .double: "double_value"
        case .boolean: "boolean_value"
        case .string, .text, .uuid: "string_value"
        case .dataSet: "dataset_value"
        case .template: "template_value"
        default: "bytes_value"
        }
    }
}
