import Membership
import RuleFiles

extension RuleEditor {
    /// The files that give the active objects when they lie in one folder. Unlike ``exported()``, it has the files that
    /// hold only variables or defaults, and no file whose active objects an earlier one has too.
    func filesToWriteBack() -> [(owner: String, file: RuleFileContent)] {
        let state = self.state
        // Lost files come first: a new server may have an older version of them.
        let owners = state.rules.bundles.keys.filter { $0 != RuleOwner.api }.sorted {
            (OrphanedRules.isOwner($0) ? 0 : 1, $0) < (OrphanedRules.isOwner($1) ? 0 : 1, $1)
        }
        var written: Set<String> = []
        var result: [(owner: String, file: RuleFileContent)] = []
        for owner in owners {
            let files = state.files(of: owner).filter { $0.path != RuleBundleNotes.path }
            let objects = SubmittedRuleFiles.index(files.map(\.source))
            let missing = state.rules.accepted(of: owner).subtracting(written)
            guard !missing.isEmpty else { continue }
            let needed = Set(objects.filter { missing.contains($0.id) }.map(\.file))
            let skipped = Set(objects.map(\.file)).subtracting(needed)
            written.formUnion(objects.filter { needed.contains($0.file) && state.isActive($0) }.map(\.id))
            result += files.filter { !skipped.contains($0.path) }.map { (owner, $0) }
        }
        if let file = APIRuleSet(catalog).exported { result.append((RuleOwner.api, file)) }
        return result
    }
}
