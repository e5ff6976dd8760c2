import Buffers

/// Which trace records are wanted: those of the final outcomes of one action's rows. All conditions must hold.
package struct OutcomeFilter: Sendable, Codable {
    /// The sink's id.
    var action: String
    /// Any of these.
    var results: [String]
    /// Any of these HTTP statuses; nil also for rows without one.
    var statuses: [Int]?

    package init(action: String, results: [String], statuses: [Int]?) {
        self.action = action
        self.results = results
        self.statuses = statuses
    }
}

/// Tests the lines of trace files in place. An outcome is the first step of its record.
struct OutcomeMatcher {
    private let action: [UInt8]
    private let results: [[UInt8]]
    private let statuses: Set<Int>?

    init(_ filter: OutcomeFilter) {
        action = ArchiveRow.escaped(filter.action)
        results = filter.results.map(ArchiveRow.escaped)
        statuses = filter.statuses.map(Set.init)
    }

    func matches(_ line: Bytes) -> Bool {
        var scanner = LineScanner(line)
        _ = scanner.number(after: #"{"timestamp":"#)
        _ = scanner.text(after: #","id":""#)
        guard scanner.skip(#","event":"outcome""#) else { return false }
        _ = scanner.number(after: #","generation":"#)
        _ = scanner.text(after: #","parent":""#)
        _ = scanner.text(after: #","steps":[{"rule":""#)
        guard scanner.text(after: #","action":""#).equals(action) else { return false }
        let result = scanner.text(after: #","result":""#)
        _ = scanner.text(after: #","ref":""#)
        _ = scanner.number(after: #","attempts":"#)
        let status = scanner.number(after: #","status":"#)
        return scanner.isValid && results.contains(where: result.equals) && statuses?.contains(status) ?? true
    }
}
