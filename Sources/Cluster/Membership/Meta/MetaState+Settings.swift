/// The configuration's keys that are set for all nodes.
///
/// They count from the key without a name on, which whoever brings them sets last: until then each node keeps what it has. Its value says
/// where they come from.
extension MetaState {
    package static let settingsKey = ""

    /// Nil while nobody has brought any, which may be none.
    package var settings: [String: String]? {
        guard configuration[Self.settingsKey] != nil else { return nil }
        return configuration.filter { $0.key != Self.settingsKey }
    }

    package var settingsNote: String? { configuration[Self.settingsKey] }

    /// Whether a member is the founder, or there the longest since that one left: it brings its own into the cluster.
    package func isOldest(_ memberID: UInt64) -> Bool {
        members.values.min { ($0.joined, $0.name) < ($1.joined, $1.name) }?.id == memberID
    }
}
