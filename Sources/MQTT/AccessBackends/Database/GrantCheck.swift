import Access

/// Keeps an SQL query from granting through rows that are not the client's.
///
/// The query runs as in EMQX, where a value that the client lacks is empty and so equals every `DEFAULT ''`. A row that
/// grants counts only if a strict run finds it too, in which such a value is NULL. The strict run alone would not do: it
/// would miss a row that denies, or one that a `NOT EXISTS` looks for.
struct GrantCheck {
    private let purpose: QueryPurpose
    private let placeholders: [AccessTemplate.Placeholder]
    private let parameters: [[UInt8]]
    let strictParameters: [[UInt8]?]

    init(_ purpose: QueryPurpose, _ placeholders: [AccessTemplate.Placeholder], _ parameters: [[UInt8]]) {
        self.purpose = purpose
        self.placeholders = placeholders
        self.parameters = parameters
        strictParameters = zip(placeholders, parameters).map { $0.isLacking(in: $1) ? nil : $1 }
    }

    var lacksValue: Bool { strictParameters.contains(nil) }

    /// The client's values, for a message.
    var names: String { AccessTemplate.Placeholder.describe(zip(placeholders, parameters)) }

    func grants(_ row: DatabaseRow) -> Bool { purpose == .login || row["permission"] == "allow" }

    /// A row that grants is kept if the strict run has it, and then follows the denials that precede it there: another
    /// client's rule may equal one of this client's that comes later.
    /// - Returns: nil if the user exists, but each run's limit has left another row.
    func confirm(_ found: [DatabaseRow], by strict: [DatabaseRow]) -> (kept: [DatabaseRow], hasIgnored: Bool)? {
        guard found != strict else { return (found, false) }
        let places = Dictionary(zip(strict, strict.indices), uniquingKeysWith: min)
        var kept: [DatabaseRow] = []
        var rest = strict[...]
        for row in found {
            if grants(row) {
                guard let place = places[row] else { continue }
                let earlier = rest.prefix(max(0, place - rest.startIndex))
                // A topic that the query makes of a NULL is NULL.
                kept += earlier.filter { !grants($0) && $0["topic"] != nil }
                rest = rest[earlier.endIndex...]
            }
            kept.append(row)
        }
        if purpose == .login, kept.isEmpty, !strict.isEmpty { return nil }
        return (kept, found.contains { grants($0) && places[$0] == nil })
    }

    func logLackingValue(in title: String, _ lines: LogThrottle) {
        lines.warning(
            "A row in \(title) is ignored for a client that lacks a value of the query.",
            metadata: ["names": "\(names)"])
    }

    var lackingValueError: DatabaseError {
        DatabaseError(.request, "the query finds another row for \(names) if an empty value matches nothing")
    }
}
