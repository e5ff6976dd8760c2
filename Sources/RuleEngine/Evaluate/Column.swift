package import Buffers
import Synchronization

/// A column's name, interned: two columns are the same when their identifiers are.
public struct Column: Hashable, Sendable {
    public let id: Int

    private struct Table: ~Copyable {
        var names: [(text: String, bytes: Bytes)] = []
        var ids: [String: Int] = [:]

        init() {
            for name in Column.fixedNames { _ = number(of: name) }
        }

        mutating func number(of name: String) -> Int {
            if let id = ids[name] { return id }
            // Never freed: keys of rows point to it, and there are as many as rules name columns.
            let memory = UnsafeMutableRawBufferPointer.allocate(
                byteCount: FramedKey.size(of: name.utf8.count), alignment: 1)
            names.append((name, FramedKey.store(Array(name.utf8), in: memory)))
            ids[name] = names.count - 1
            return names.count - 1
        }
    }

    private static let table = Mutex(Table())

    /// The column of that name; made at compile time of a rule, never on the message path.
    package init(_ name: String) {
        id = Self.table.withLock { $0.number(of: name) }
    }

    @inlinable init(id: Int) { self.id = id }

    package var name: String { Self.table.withLock { $0.names[id].text } }
    /// The name in memory that stays, as a ``FramedKey``.
    package var nameBytes: Bytes {
        Bytes(
            start: UnsafeRawPointer(
                bitPattern: Self.table.withLock { UInt(bitPattern: $0.names[id].bytes.baseAddress) }),
            count: Self.table.withLock { $0.names[id].bytes.count })
    }
}

// The columns of a publish have fixed numbers, so that an event's `switch` over them is a jump.
extension Column {
    @inlinable public static var event: Column { Column(id: 0) }
    @inlinable public static var timestamp: Column { Column(id: 1) }
    @inlinable public static var node: Column { Column(id: 2) }
    @inlinable public static var id: Column { Column(id: 3) }
    @inlinable public static var clientid: Column { Column(id: 4) }
    @inlinable public static var username: Column { Column(id: 5) }
    @inlinable public static var payload: Column { Column(id: 6) }
    @inlinable public static var peerhost: Column { Column(id: 7) }
    @inlinable public static var peername: Column { Column(id: 8) }
    @inlinable public static var topic: Column { Column(id: 9) }
    @inlinable public static var qos: Column { Column(id: 10) }
    @inlinable public static var flags: Column { Column(id: 11) }
    @inlinable public static var pubProps: Column { Column(id: 12) }
    @inlinable public static var publishReceivedAt: Column { Column(id: 13) }
    @inlinable public static var clientAttrs: Column { Column(id: 14) }
    @inlinable public static var metadata: Column { Column(id: 15) }
    /// See ``SparkplugResolution/definitions``.
    @inlinable public static var sparkplugMetrics: Column { Column(id: 16) }

    fileprivate static let fixedNames = [
        "event",
        "timestamp",
        "node",
        "id",
        "clientid",
        "username",
        "payload",
        "peerhost",
        "peername",
        "topic",
        "qos",
        "flags",
        "pub_props",
        "publish_received_at",
        "client_attrs",
        "metadata",
        "sparkplug_metrics",
    ]
}
