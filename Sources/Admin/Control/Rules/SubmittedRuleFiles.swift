import ConfigSchema
import Membership
import Mesh
import RuleFiles

/// The rule files that a node has submitted to the cluster, as read from its committed bundle. [ADR-0010]
///
/// The bundle's object list omits the objects that were held back, so the files are indexed again.
struct SubmittedRuleFiles {
    /// Equals the node's entry in `MetaState.offers`, unless a rollback has restored older files.
    let hash: UInt64
    /// By id, including those that were held back.
    let objects: [String: RuleObject]
    let notes: RuleBundleNotes

    init(_ bundle: RuleBundle, in cluster: MetaState) {
        let sources = Self.sources(of: bundle, in: cluster)
        hash = Self.hash(sources)
        objects = Dictionary((bundle.objects + Self.index(sources)).map { ($0.id, $0) }) { listed, _ in listed }
        notes = RuleBundleNotes(parsing: bundle.files.first { $0.path == RuleBundleNotes.path }.flatMap(cluster.bytes))
    }

    /// The bundle's rule files, without the notes.
    static func sources(of bundle: RuleBundle, in cluster: MetaState) -> [SourceFile] {
        bundle.files.filter { $0.path != RuleBundleNotes.path }
            .map { SourceFile(name: $0.path, bytes: cluster.bytes(of: $0) ?? []) }
    }

    static func index(_ sources: [SourceFile]) -> [RuleObject] {
        RuleIndex.entries(sources).map { RuleObject(id: $0.id, hash: $0.hash, file: $0.file, line: UInt32($0.line)) }
    }

    /// Changes with each byte of the files and their names. Never 0.
    static func hash(_ sources: [SourceFile]) -> UInt64 {
        let hash = sources.reduce(metaHash([])) {
            metaHash($1.bytes, metaHash("\($1.name)\u{0}\($1.bytes.count)\u{0}".utf8, $0))
        }
        return max(1, hash)
    }
}
