import ConfigSchema
import EMQXSyntax

/// A table of a data export.
struct MnesiaTable {
    static let users = "mnesia/emqx_authn_mnesia"
    static let accessRules = "mnesia/emqx_acl"
    static let administrators = "mnesia/emqx_admin"
    static let keys = "mnesia/emqx_app"
    static let bans = ["mnesia/emqx_banned", "mnesia/emqx_banned_rules"]
    /// Those that the import converts.
    static let names = [users, accessRules, administrators, keys] + bans

    let file: InputFile

    var place: Place { Place(source: SourceFile(name: file.path, bytes: []), offset: 0) }

    /// Whether it is known to have no rows.
    var isEmpty: Bool {
        var count = 0
        return (try? forEachRow { _ in count += 1 }) != nil && count == 0
    }

    /// Calls `body` with the fields of each row, after the log's header and the table's schema.
    func forEachRow(_ body: (ArraySlice<ErlangTerm>) throws -> Void) throws {
        var log = try DiskLog(file)
        while let term = try log.next() {
            guard case .tuple(let parts) = term, let name = parts.first else { throw malformedRow }
            if name != .atom("log_header"), name != .atom("schema") { try body(parts.dropFirst()) }
        }
    }

    /// The name of the node that wrote it.
    var node: String? {
        var log = try? DiskLog(file)
        guard let header = (try? log?.next())?.parts, header.count == 6, header[0] == .atom("log_header") else {
            return nil
        }
        return header[4].text
    }

    /// The rows by field name.
    /// - Parameter usual: the fields' order, unless the table's schema has the same names in another.
    func records(_ usual: [String]) throws -> [[String: ErlangTerm]] {
        var log = try DiskLog(file)
        _ = try log.next()
        let declared = try log.next()?.parts?.last?.members["attributes"]?.items?.compactMap(\.text) ?? []
        let fields = declared.sorted() == usual.sorted() ? declared : usual
        var records: [[String: ErlangTerm]] = []
        try forEachRow { row in
            guard row.count == fields.count else { throw malformedRow }
            records.append(Dictionary(uniqueKeysWithValues: zip(fields, row)))
        }
        return records
    }

    var malformedRow: ImportFailure {
        ImportFailure(
            .malformedInput, "a record does not have the fields of EMQX 5", hint: "run `emqx ctl data export` again",
            file: file.path)
    }
}

/// The values of a row, as ``DiskLog`` gives them.
extension ErlangTerm {
    /// Of an atom or a binary.
    var text: String? {
        switch self {
        case .atom(let text), .string(let text): text
        case .tuple, .list: nil
        }
    }

    var parts: [ErlangTerm]? { if case .tuple(let parts) = self { parts } else { nil } }
    var items: [ErlangTerm]? { if case .list(let items) = self { items } else { nil } }
    var integer: Int? { if case .atom(let text) = self { Int(text) } else { nil } }

    /// Seconds since 1970, up to the end of the year 9999.
    var seconds: Int64? { integer.map { min(max(Int64($0), 0), 253_402_300_799) } }

    /// Of a binary, which is a list of numbers if it is not UTF-8.
    var bytes: [UInt8] { text.map { Array($0.utf8) } ?? items?.compactMap { $0.text.flatMap { UInt8($0) } } ?? [] }

    /// Of a map.
    var members: [String: ErlangTerm] {
        let pairs = (items ?? []).compactMap(\.parts).filter { $0.count == 2 }
        return Dictionary(pairs.map { ($0[0].text ?? "", $0[1]) }) { $1 }
    }
}
