import ConfigSchema
import EMQXSyntax

/// A table of a data export.
struct MnesiaTable {
    static let users = "mnesia/emqx_authn_mnesia"
    static let accessRules = "mnesia/emqx_acl"
    static let administrators = "mnesia/emqx_admin"

    let file: InputFile
    /// Its name in the report.
    let object: String

    var place: Place { Place(source: SourceFile(name: file.path, bytes: []), offset: 0) }

    /// Nil if it cannot be read.
    var rowCount: Int? {
        var count = 0
        return (try? forEachRow { _ in count += 1 }).map { count }
    }

    /// Whether it is known to have no rows.
    var isEmpty: Bool { rowCount == 0 }

    /// Calls `body` with the fields of each row, after the log's header and the table's schema.
    func forEachRow(_ body: (ArraySlice<ErlangTerm>) throws -> Void) throws {
        var log = try DiskLog(file)
        while let term = try log.next() {
            guard case .tuple(let parts) = term, let name = parts.first else { throw malformedRow }
            if name != .atom("log_header"), name != .atom("schema") { try body(parts.dropFirst()) }
        }
    }

    var malformedRow: ImportFailure {
        ImportFailure(
            .malformedInput, "a record does not have the fields of EMQX 5", hint: "run `emqx ctl data export` again",
            file: file.path)
    }
}
