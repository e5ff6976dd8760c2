import Cluster
import ConfigSchema
import RuleFiles

/// What of the cluster's rules does not run on a node as it is written, with the reasons: by `rule:<id>`, `connector:<type>:<name>` or
/// an action's `<type>:<name>`.
struct IncompleteRules: Equatable {
    /// What cannot run.
    var failures: [String: String] = [:]
    /// What runs with what its files held before: with what they hold now, if they are there, it could not.
    var outdated: [String: String] = [:]

    /// What there is to say of a rule and of its actions, whose connectors' reasons are theirs as well.
    func reasons(for rule: InstalledRule) -> [String] {
        let names = Set(rule.actions.map(\.name) + ["rule:\(rule.id)"])
        let all = failures.merging(outdated) { first, _ in first }
        return all.sorted { $0.key < $1.key }.filter { names.contains(Self.name($0.key)) }.map(\.value)
    }

    /// An action that stands in a rule is called `<rule>~<n>` there.
    private static func name(_ id: String) -> String {
        guard id.contains("~"), !id.hasPrefix("connector:") else { return id }
        return id.split(separator: ":").last.map(String.init) ?? id
    }
}

/// The cluster's rules as a node reads them.
struct CommittedRules {
    var loaded: LoadedRules
    /// What the files held to which they refer.
    var files: [String: [UInt8]]
    var incomplete: IncompleteRules
}

extension RuleManager {
    /// Compiles the cluster's rules. Whatever had its secrets already goes on with them when their files are gone, or hold what it
    /// cannot run with.
    func readCommitted(_ cluster: MetaState) -> CommittedRules {
        let sets = cluster.rules.bundles.sorted { $0.key < $1.key }.map { owner, bundle in
            RuleFileSet(
                sources: SubmittedRuleFiles.sources(of: bundle, in: cluster),
                accepted: cluster.rules.accepted(of: owner))
        }
        let (known, held) = state.withLock { ($0.incomplete.failures, $0.referencedFiles) }
        let readFile = environment.readFile
        let asTheyAre = compile(sets, readFile)
        var best = asTheyAre
        let earlier: [@Sendable (String) -> [UInt8]?] = [{ readFile($0) ?? held[$0] }, { held[$0] ?? readFile($0) }]
        for readFile in earlier where !held.isEmpty {
            guard best.incomplete.failures.keys.contains(where: { known[$0] == nil }) else { break }
            let rules = compile(sets, readFile)
            if rules.incomplete.failures.count < best.incomplete.failures.count { best = rules }
        }
        best.incomplete.outdated = asTheyAre.incomplete.failures.filter { best.incomplete.failures[$0.key] == nil }
        return best
    }

    private func compile(
        _ sets: [RuleFileSet], _ readFile: @escaping @Sendable (String) -> [UInt8]?
    ) -> CommittedRules {
        let files = Guarded<[String: [UInt8]]>([:])
        var options = loadOptions
        // Whoever took them has judged them: what is committed runs on all nodes.
        options.acceptsLiteralSecrets = true
        options.environment.readFile = { path in
            let bytes = readFile(path)
            files.withLock { $0[path] = bytes }
            return bytes
        }
        let loaded = RuleFileLoader.load(sets, options)
        // What only depends on something broken has no problem of its own.
        let failures = loaded.broken.compactMapValues { $0.first?.headline }
        return CommittedRules(
            loaded: loaded, files: files.withLock { $0 }, incomplete: IncompleteRules(failures: failures))
    }
}
