import ConfigSchema
import Membership
import RuleFiles

extension RuleEditor {
    /// The files that give exactly the active objects when they lie in one folder. Unlike ``exported()``, it has the files
    /// that hold only variables or defaults, and no object twice. [ADR-0063]
    func filesToWriteBack() -> [(owner: String, file: RuleFileContent)] {
        let state = self.state
        // Lost files come first, since a new server may have only a part of them.
        func rank(_ owner: String) -> Int { OrphanedRules.isOwner(owner) ? 0 : RuleOwner.isNode(owner) ? 1 : 2 }
        let owners = state.rules.bundles.keys.filter { $0 != RuleOwner.api }.sorted { (rank($0), $0) < (rank($1), $1) }
        var shares = owners.map { ExportShare(of: $0, in: state) }
        var written: Set<String> = []
        // Applied files are written only on request, so they take nothing from the nodes' files.
        for areNodes in [true, false] {
            for wholeFiles in [true, false] {
                for index in shares.indices where RuleOwner.isNode(shares[index].owner) == areNodes {
                    shares[index].take(wholeFiles: wholeFiles, written: &written)
                }
            }
        }
        // Of two files with one name, the earlier keeps it.
        let ordered = shares.filter { !$0.hasExcerpts } + shares.filter(\.hasExcerpts).reversed()
        var result = ordered.flatMap { share in share.files.map { (owner: share.owner, file: $0) } }
        if let file = APIRuleSet(catalog).exported { result.append((RuleOwner.api, file)) }
        return result
    }
}

/// What an export takes from one owner's files.
private struct ExportShare {
    let owner: String
    private(set) var hasExcerpts = false
    private let state: MetaState
    private let sources: [SourceFile]
    /// By file.
    private let objects: [String: [RuleObject]]
    /// By file, the ids of the objects to write.
    private var taken: [String: Set<String>] = [:]

    init(of owner: String, in state: MetaState) {
        self.owner = owner
        self.state = state
        sources = state.rules.bundles[owner].map { SubmittedRuleFiles.sources(of: $0, in: state) } ?? []
        objects = Dictionary(grouping: SubmittedRuleFiles.index(sources), by: \.file)
    }

    /// Takes the active objects that are not written yet, from the files in which one of them is the owner's.
    mutating func take(wholeFiles: Bool, written: inout Set<String>) {
        for (file, all) in objects {
            let missing = all.filter { state.isActive($0) && !written.contains($0.id) }.map(\.id)
            guard missing.contains(where: { state.rules.objects[$0]?.owner == owner }),
                missing.count == all.count || !wholeFiles
            else { continue }
            hasExcerpts = hasExcerpts || missing.count < all.count
            taken[file] = Set(missing)
            written.formUnion(missing)
        }
    }

    var files: [RuleFileContent] {
        guard !taken.isEmpty else { return [] }
        return sources.compactMap { source in
            guard let all = objects[source.name] else { return RuleFileContent(path: source.name, bytes: source.bytes) }
            guard taken[source.name] != nil || RuleFileExcerpt.hasSharedDefinitions(source) else { return nil }
            let others = Set(all.map(\.id)).subtracting(taken[source.name] ?? [])
            return RuleFileContent(path: source.name, bytes: RuleFileExcerpt.removing(others, from: source).bytes)
        }
    }
}
