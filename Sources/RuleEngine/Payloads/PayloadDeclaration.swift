package import Buffers
import Topics

/// The format of some topics' payloads: an entry of `payloads` in a rule file.
package final class PayloadDeclaration: Sendable {
    package enum Format: String, Sendable, CaseIterable, Codable {
        case json, protobuf, sparkplug, cbor, msgpack

        /// Nil unless it is binary and needs no schema.
        package var codec: (any PayloadCodec)? {
            switch self {
            case .json, .protobuf: nil
            case .sparkplug: SparkplugCodec.shared
            case .cbor: CBORCodec.shared
            case .msgpack: MessagePackCodec.shared
            }
        }
    }

    /// What becomes of a message that is malformed or breaks the schema.
    package enum InvalidAction: String, Sendable, CaseIterable {
        case pass, reject, disconnect
    }

    package let name: String
    /// Valid topic filters.
    package let topics: [String]
    package let format: Format
    package let schemaName: String?
    /// The full name of the protobuf message.
    package let messageName: String?
    /// `cbor`, or `protobuf:MESSAGE:SCHEMA`; in version 2 after ``latestPrefix``. Queued rows store it, and find their codec
    /// by it whatever has become of the declaration.
    let formatID: String
    /// Nil for JSON.
    package let codec: (any PayloadCodec)?
    /// The JSON Schema of a JSON, CBOR or MessagePack payload.
    package let validator: JSONSchemaValidator?
    package let onInvalid: InvalidAction
    /// Changes with the declaration and with its schema.
    package let contentHash: String
    /// Tells it from other declarations without counting a reference.
    let serial = CacheSerial.next()
    /// The same in version 2; nil for that one, and for JSON.
    private let latest: PayloadDeclaration?

    static let latestPrefix = "2/"

    /// The declaration of version 1.
    /// - Parameters:
    ///   - message: for protobuf, and for no other format.
    ///   - integerKeys: for CBOR; see ``CBORCodec/shared``.
    package convenience init(
        name: String, topics: [String], format: Format, schemaName: String? = nil, message: ProtobufCodec? = nil,
        validator: JSONSchemaValidator? = nil, onInvalid: InvalidAction = .pass, integerKeys: Bool = true,
        contentHash: String = ""
    ) {
        precondition((message != nil) == (format == .protobuf), "Protobuf, and only protobuf, has a message type.")
        let id = format.rawValue + (message.map { ":\($0.name):\(schemaName ?? "")" } ?? "")
        let codec: (any PayloadCodec)? =
            format == .cbor && !integerKeys ? CBORCodec.withTextKeys : message ?? format.codec
        let latest = codec.map {
            PayloadDeclaration(
                name, topics, format, schemaName, validator, onInvalid, contentHash, id: Self.latestPrefix + id,
                codec: $0.inVersion(.v2), latest: nil)
        }
        self.init(
            name, topics, format, schemaName, validator, onInvalid, contentHash, id: id, codec: codec, latest: latest)
    }

    private init(
        _ name: String, _ topics: [String], _ format: Format, _ schemaName: String?, _ validator: JSONSchemaValidator?,
        _ onInvalid: InvalidAction, _ contentHash: String, id: String, codec: (any PayloadCodec)?,
        latest: PayloadDeclaration?
    ) {
        self.name = name
        self.topics = topics
        self.format = format
        self.schemaName = schemaName
        self.validator = validator
        self.onInvalid = onInvalid
        self.contentHash = contentHash
        self.codec = codec
        self.latest = latest
        messageName = (codec as? ProtobufCodec)?.name
        formatID = id
    }

    /// For a declaration of version 1, the same with the codec of that version.
    package func inVersion(_ version: RuleVersion) -> PayloadDeclaration { version >= .v2 ? latest ?? self : self }

    /// Whether a ``formatID`` is its own, in any version.
    func hasFormat(_ id: String) -> Bool {
        func plain(_ id: String) -> Substring { id.dropFirst(id.hasPrefix(Self.latestPrefix) ? 2 : 0) }
        return id == formatID || plain(id) == plain(formatID)
    }

    /// Whether it applies to a topic that matches its filters. Sparkplug's STATE messages are JSON or text.
    package func covers(_ topic: Bytes) -> Bool { format != .sparkplug || !SparkplugTopic.isState(topic) }

    /// Whether it applies to all topics of a filter.
    package func covers(filter: String) -> Bool {
        guard topics.contains(where: { FilterRelation.isSubset(filter, of: $0) }) else { return false }
        guard format == .sparkplug else { return true }
        let mountpoint = filter.split(separator: "/", omittingEmptySubsequences: false).prefix {
            $0 != "spBv1.0" && $0 != "#"
        }
        // A `+` may stand for `spBv1.0`, so the mountpoint may end at any level.
        let states = (0...mountpoint.count).map { (mountpoint.prefix($0) + ["spBv1.0/STATE/+"]).joined(separator: "/") }
        return !(states + ["STATE/+"]).contains { FilterRelation.overlap(filter, $0) }
    }

    /// For messages: the protobuf message type, or the format.
    package var formatName: String { messageName ?? format.rawValue }

    /// Nil unless the format is binary and the payload is a JSON object, of which a codec's own error says nothing useful.
    package func faultOfUnencodedJSON(_ payload: Bytes) -> PayloadFault? {
        guard codec != nil, payload.first(where: { $0 > UInt8(ascii: " ") }) == UInt8(ascii: "{"),
            (try? JSON.check(payload)) != nil
        else { return nil }
        return PayloadFault("the payload is JSON, not \(format.rawValue)")
    }

    /// The type of its payloads.
    package var type: PayloadType { validator?.type ?? codec?.type ?? .any }

    /// The type of the payloads that a filter within its topics matches.
    func type(under filter: String) -> PayloadType {
        guard format == .sparkplug else { return type }
        // `spBv1.0/+/DDATA/#` could match only the STATE of a host with the name DDATA.
        let isOfOneType = ["BIRTH", "DEATH", "DATA", "CMD"].contains {
            filter.hasSuffix("/N\($0)/#") || filter.hasSuffix("/D\($0)/#")
        }
        let mayBeState =
            !covers(filter: filter) || FilterRelation.overlap(filter, "spBv1.0/STATE/+")
            || filter.split(separator: "/").dropLast().last == "STATE"
        return mayBeState && !isOfOneType ? SparkplugCodec.typeWithState : type
    }
}
