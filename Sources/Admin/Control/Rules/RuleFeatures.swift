import ConfigSchema
import Membership
import Mesh
import RuleFiles

/// What rule files need from a cluster with older members, whose nodes would accept messages and not act on them as written.
enum RuleFeatures {
    private struct Need {
        let entry: RuleIndexEntry
        let level: UInt32
        /// Of an action, a connector or a source; nil if the object's kind needs the level.
        var type: String?
    }

    /// The types of actions, connectors and sources at ``ClusterFeatures/oldestSupported``. A newer one needs no line here.
    private static let typesOfAllVersions: Set = [
        "http", "pgsql", "kafka_producer", "mqtt", "file", "disk_log", "archive", "s3",
    ]

    /// The feature level at which a cluster can store the files; 0 for any.
    static func level(of sources: [SourceFile]) -> UInt32 { highestNeed(in: sources)?.level ?? 0 }

    /// Waits until the cluster has that level.
    /// - Parameter showsFiles: false if the caller has never seen the files, as in the API.
    static func requireLevel(of sources: [SourceFile], _ follower: StateFollower, showsFiles: Bool = true)
        throws(MetaFailure)
    {
        guard let store = follower.store, store.state.featureLevel < ClusterFeatures.level,
            let need = highestNeed(in: sources)
        else { return }
        do throws(ControlError) { try follower.requireFeatureLevel(need.level) } catch {
            let origin = showsFiles ? " (\(need.entry.file):\(need.entry.line))" : ""
            let cause = need.type.map { " for the type \($0)" } ?? ""
            let reason = "\(need.entry.id)\(origin) needs feature level \(need.level)\(cause): \(error.message)"
            throw error.kind == .conflict ? .conflict(reason: reason, next: "") : .refused(reason: reason, next: "")
        }
    }

    /// The first of several.
    private static func highestNeed(in sources: [SourceFile]) -> Need? {
        RuleIndex.entries(sources).compactMap(need).max { $0.level < $1.level }
    }

    private static func need(of entry: RuleIndexEntry) -> Need? {
        if RuleIndex.isAboutPayloads(id: entry.id) { return Need(entry: entry, level: ClusterFeatures.payloads) }
        return entry.types.first { !typesOfAllVersions.contains($0) }.map {
            Need(entry: entry, level: ClusterFeatures.level, type: $0)
        }
    }
}
