import Buffers
package import Mesh
import Synchronization

/// One owner's complete rule files, to be committed in place of its previous ones.
package struct RuleCommit: Sendable {
    /// The ``by`` of the objects that come from the configuration's `seed.rules`.
    package static let seedAuthor = "seed.rules"

    package var owner: String
    package var files: [RuleFileContent]
    package var objects: [RuleObject]
    /// The generation that the files were checked against; nil if any will do.
    package var expected: UInt64?
    package var takesOver: Bool
    package var by: String

    package init(
        owner: String, files: [RuleFileContent], objects: [RuleObject], expected: UInt64?, takesOver: Bool = false,
        by: String
    ) {
        self.owner = owner
        self.files = files
        self.objects = objects
        self.expected = expected
        self.takesOver = takesOver
        self.by = by
    }
}

/// Where applied rules and their history are stored: in the Raft log, or in a file on a standalone node. Changes block.
package protocol RuleStore: Sendable {
    var state: MetaState { get }
    var precedence: RulePrecedence { get }
    /// - Returns: the active generation.
    func commit(_ commit: RuleCommit) throws(MetaFailure) -> UInt64
    /// - Returns: the active generation.
    func rollBack(to generation: UInt64, expected: UInt64, by: String) throws(MetaFailure) -> UInt64
}

extension MetaStore: RuleStore {
    package func commit(_ commit: RuleCommit) throws(MetaFailure) -> UInt64 {
        try applyRules(
            owner: commit.owner, files: commit.files, objects: commit.objects, offer: 0, expected: commit.expected,
            takesOver: commit.takesOver, time: runtime.unixSeconds, by: commit.by
        ).generation
    }

    package func rollBack(to generation: UInt64, expected: UInt64, by: String) throws(MetaFailure) -> UInt64 {
        try change(.rollbackRules(to: generation, expected: expected, time: runtime.unixSeconds, by: by)).generation
    }
}

extension MetaState {
    package func files(of owner: String) -> [RuleFileContent] {
        (rules.bundles[owner]?.files ?? []).map { RuleFileContent(path: $0.path, bytes: bytes(of: $0) ?? []) }
    }

    /// Adds an owner's files to this copy of the state, within the same generation. Objects that exist keep their owner.
    package mutating func include(_ files: [RuleFileContent], objects: [RuleObject], of owner: String) {
        rules.bundles[owner] = files.isEmpty ? nil : addBundle(files, objects)
        for object in objects where rules.objects[object.id] == nil {
            rules.objects[object.id] = OwnedRuleObject(object: object, owner: owner, generation: rules.number)
        }
    }

    private mutating func addBundle(_ contents: [RuleFileContent], _ objects: [RuleObject]) -> RuleBundle {
        let files = contents.map { RuleBundle.File(path: $0.path, blob: BlobID(of: $0.bytes)) }
        for (file, content) in zip(files, contents) { blobs[file.blob] = content.bytes }
        return RuleBundle(files: files, objects: objects)
    }

    /// Applies a commit to this copy of the state, without the limits on file sizes.
    package mutating func apply(_ commit: RuleCommit, time: UInt64 = 0) throws(MetaFailure) {
        let change = RuleChange(
            owner: commit.owner, manifest: .inline(addBundle(commit.files, commit.objects)), offer: 0,
            expected: commit.expected, takesOver: commit.takesOver, time: time, by: commit.by, note: "")
        if let failure = MetaFailure.of(apply(.applyRules(change)).answer) { throw failure }
    }
}

/// The applied rules of a node without a cluster, as a state snapshot in one file. The file is replaced at each change.
package final class LocalRuleStore: RuleStore {
    package static let fileName = "applied-rules"

    package let precedence = RulePrecedence(runtime: SystemRuntime())
    private let runtime = SystemRuntime()
    private let path: String
    private let current: Mutex<MetaState>

    /// - Parameter snapshot: the file's content; nil if there is no file.
    package init(path: String, snapshot: [UInt8]?) throws(MetaFormatError) {
        self.path = path
        var state = MetaState()
        if let snapshot { state = try MetaSnapshot(decoding: snapshot).state }
        current = Mutex(state)
    }

    package var state: MetaState { current.withLock { $0 } }

    package func commit(_ commit: RuleCommit) throws(MetaFailure) -> UInt64 {
        try MetaStore.checkLimits(commit.files, objectCount: commit.objects.count)
        return try change { state throws(MetaFailure) in
            try state.apply(commit, time: runtime.unixSeconds)
            guard state.blobs.values.reduce(0, { $0 + $1.count }) <= MetaLimits.blobs else {
                throw .refused(
                    reason: "the rule files and their history would exceed \(MetaLimits.blobs) bytes",
                    next: "make them smaller")
            }
        }
    }

    package func rollBack(to generation: UInt64, expected: UInt64, by: String) throws(MetaFailure) -> UInt64 {
        try change { state throws(MetaFailure) in
            let (answer, _) = state.apply(
                .rollbackRules(to: generation, expected: expected, time: runtime.unixSeconds, by: by))
            if let failure = MetaFailure.of(answer) { throw failure }
        }
    }

    private func change(_ body: (inout MetaState) throws(MetaFailure) -> Void) throws(MetaFailure) -> UInt64 {
        try current.withLock { state throws(MetaFailure) in
            var changed = state
            try body(&changed)
            do throws(WholeFile.Failure) {
                try WholeFile.write(MetaSnapshot(state: changed).encoded().flatMap { $0 }, to: path)
            } catch { throw .refused(reason: "cannot write \(error)", next: "check the data directory's disk") }
            state = changed
            return changed.rules.number
        }
    }
}
