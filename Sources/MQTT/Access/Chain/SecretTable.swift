import ConfigSchema
import JSONTree
import Synchronization

/// The value of a `${secret:NAME}`, and its last change.
package struct StoredSecret: Sendable, Equatable {
    package let value: String
    /// Seconds since 1970.
    package let updatedAt: Int
    package let updatedBy: String

    package init(value: String, updatedAt: Int, updatedBy: String) {
        self.value = value
        self.updatedAt = updatedAt
        self.updatedBy = String(updatedBy.unicodeScalars.prefix(100))
    }

    /// Reads the value of a cluster's row.
    package init?(row: [UInt8]) { self.init(JSONValue(row)) }

    fileprivate init?(_ json: JSONValue?) {
        guard let value = json?["value"]?.string, let time = json?["updated_at"]?.integer,
            let by = json?["updated_by"]?.string
        else { return nil }
        self.init(value: value, updatedAt: time, updatedBy: by)
    }

    fileprivate var json: JSONValue {
        ["value": .string(value), "updated_at": .integer(updatedAt), "updated_by": .string(updatedBy)]
    }
}

/// Stores the rules' secrets: in one file of the data directory, and as one row each in a cluster. [ADR-0064]
package final class SecretTable: AccessTable {
    package enum Change: Sendable {
        case set(String, StoredSecret)
        case remove(String)
    }

    /// Escaped as JSON, a value still fits into a cluster's row.
    package static let maxValueBytes = 7900
    package static let maxCount = 256
    static let fileName = "secrets.json"

    private let path: String?
    private let state: Mutex<[String: StoredSecret]>

    /// - Parameter path: nil keeps them in memory only.
    init(path: String?) throws(AccessFailure) {
        self.path = path
        var known: [String: StoredSecret] = [:]
        if let path, let bytes = try SecretFile.read(path) {
            let members = JSONValue(bytes)?.members
            known = members?.compactMapValues { StoredSecret($0) } ?? [:]
            guard known.count == members?.count else {
                throw AccessFailure(
                    "the file \(path) is damaged: restore it from a backup, or remove it and set the secrets again")
            }
        }
        state = Mutex(known)
    }

    /// By name.
    package var secrets: [String: StoredSecret] { state.withLock { $0 } }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        try state.withLock { state throws(AccessFailure) in
            let changed = try Self.applying(changes, to: state)
            try write(changed)
            state = changed
        }
        return changes.count
    }

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        _ = try Self.applying(changes, to: secrets)
        return changes.map { change in
            switch change {
            case .set(let name, let secret): AccessRow(key: name.bytes, value: secret.json.encoded())
            case .remove(let name): AccessRow(key: name.bytes, value: nil)
            }
        }
    }

    package var rows: [AccessRow] {
        secrets.sorted { $0.key < $1.key }.map { AccessRow(key: $0.key.bytes, value: $0.value.json.encoded()) }
            + [AccessRow(key: [], value: [1])]
    }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var known = replacesAll ? [:] : secrets
        let unreadable = Self.read(rows) { row, item throws(AccessFailure) in
            let secret = StoredSecret(item)
            guard secret != nil || item == nil else { throw AccessFailure("it is not a secret") }
            known[String(decoding: row.key, as: UTF8.self)] = secret
        }
        state.withLock { $0 = known }
        try Self.check(unreadable: unreadable, "secrets")
    }

    package func save() throws(AccessFailure) { try write(secrets) }

    private func write(_ secrets: [String: StoredSecret]) throws(AccessFailure) {
        guard let path else { return }
        try SecretFile.replace(path, with: JSONValue.object(secrets.mapValues(\.json)).encoded(pretty: true))
    }

    private static func applying(_ changes: [Change], to secrets: [String: StoredSecret]) throws(AccessFailure)
        -> [String: StoredSecret]
    {
        var secrets = secrets
        for change in changes {
            switch change {
            case .set(let name, let secret):
                try check(name, secret.value)
                guard secrets[name] != nil || secrets.count < maxCount else {
                    throw AccessFailure(
                        "there can be at most \(maxCount) secrets\nNext: delete those that nothing uses; sluice ctl secrets list shows them"
                    )
                }
                secrets[name] = secret
            case .remove(let name):
                guard secrets.removeValue(forKey: name) != nil else {
                    throw AccessFailure("there is no secret of that name\nNext: sluice ctl secrets list", .notFound)
                }
            }
        }
        return secrets
    }

    /// - Throws: if the name or the value is invalid. The error repeats neither.
    package static func check(_ name: String, _ value: String) throws(AccessFailure) {
        guard SecretSource.isValid(name: name) else { throw AccessFailure(SecretSource.nameRule) }
        guard !value.isEmpty else { throw AccessFailure("the value is empty") }
        guard value.utf8.count <= maxValueBytes else {
            throw AccessFailure(
                "the value is longer than \(maxValueBytes) bytes\nNext: put it into a file on every node, and use ${file:/path}"
            )
        }
        guard value.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F || [0x09, 0x0A, 0x0D].contains($0) }) else {
            throw AccessFailure("the value has a control character\nNext: encode a binary value as Base64")
        }
        guard value.utf8.firstRange(of: "${".utf8) == nil else {
            throw AccessFailure(
                "the value contains ${, which a URL, header or body would take for a placeholder\nNext: choose a value without it"
            )
        }
    }
}
