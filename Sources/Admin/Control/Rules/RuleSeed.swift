import ConfigSchema
import Glibc
import Membership
import RuleFiles

/// Makes the objects of `seed.rules` the API's, in a data directory that has never stored any. [ADR-0073]
///
/// They go to the standalone node's store, from which a core node brings them into a cluster that it founds.
struct RuleSeed {
    let path: String
    let compiler: RuleCompiler

    func plant(in store: LocalRuleStore) throws(ControlError) {
        let imported = LocalRuleStore.importedPath(in: compiler.options.sinks.dataDirectory)
        let state = store.state
        guard state.rules.number == 0, access(imported, F_OK) != 0 else { return }
        let bytes: [UInt8]
        do throws(FileReading.Failure) { bytes = try FileReading.contents(ofFile: path, limit: MetaLimits.blobs) } catch
        {
            throw ControlError(.rejected, "seed.rules: cannot read \(path): \(error)")
        }
        let sources = [SourceFile(name: path, bytes: bytes)]
        let options = loadOptions(in: state)
        if let error = APIRuleSet.errors(in: RuleFileLoader.load(sources, options)).first {
            throw ControlError(.rejected, "seed.rules: \(error.headline)")
        }
        let documents = RuleObjectDocument.all(in: sources)
        guard documents.count == RuleIndex.definitions(sources).count else {
            throw ControlError(
                .rejected,
                "seed.rules: \(path) may have only rules, actions, connectors, sources and transformations\nNext: move the rest to a rule file"
            )
        }
        var objects = APIRuleSet(RuleCatalog(state, reusing: nil))
        for document in documents { objects.store(document) }
        let commit = RuleCommit(
            owner: RuleOwner.api, files: objects.files, objects: SubmittedRuleFiles.index(objects.files.map(\.source)),
            expected: nil, by: RuleCommit.seedAuthor)
        do throws(MetaFailure) { _ = try store.commit(commit) } catch { throw ControlError(error) }
    }

    /// Like the API's objects, the seed's may use the schemas, tables, actions and sources of the node's files.
    private func loadOptions(in state: MetaState) -> RuleFileLoader.LoadOptions {
        let files = compiler.examineFiles(in: state).loaded
        var options = APIRuleSet.restricted(compiler.loadOptions(in: state))
        options.useResources(of: files.definition)
        options.externalActions = Set(files.definition.actions.map(\.id)).union(files.broken.keys)
            .union(files.definition.sources.map { "source:\($0.id)" })
        return options
    }
}
