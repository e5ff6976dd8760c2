import Buffers
import Logging
import Mesh

/// What every component of a ``ClusterNode`` uses. It refers to no component, and all its members are thread-safe.
struct ClusterContext: Sendable {
    let options: ClusterOptions
    let storage: any ClusterStorage
    let mesh: any ClusterMesh
    let machine: MetaStateMachine
    let store: MetaStore
    let calls: BlockingCalls
    let fitness = FitnessBoard()
    let pauses: PauseMonitor
    let logger: Logger
    let background: any TaskQueue

    init(_ options: ClusterOptions, storage: any ClusterStorage, mesh: any ClusterMesh, logger: Logger) {
        self.options = options
        self.storage = storage
        self.mesh = mesh
        self.logger = logger
        machine = MetaStateMachine(runtime: options.runtime)
        store = MetaStore(machine: machine, name: NodeName(options.name), timeouts: options.timeouts)
        calls = BlockingCalls(mesh: mesh, runtime: options.runtime)
        pauses = PauseMonitor(options, logger: logger)
        background = options.runtime.makeQueue("cluster-background", isConcurrent: true)
    }

    var name: String { options.name }
    var runtime: any Runtime { options.runtime }

    /// Seconds since 1970.
    var time: UInt64 { runtime.unixSeconds }

    /// Any core that is linked.
    var linkedCore: NodeName? { mesh.peers.first { $0.role == .core }?.name }

    /// Runs `body` in the background after a delay, unless the node is stopping by then.
    func schedule(afterMilliseconds delay: Int, _ body: @escaping @Sendable () -> Void) {
        background.async(afterMilliseconds: delay) { [calls] in if !calls.isStopping { body() } }
    }
}

extension MetaFailure {
    /// EMQX answers these with "Ignore."
    package static let isSelf = MetaFailure.conflict(reason: "the target is this node", next: "")

    static func storage(_ error: ClusterStorageError) -> MetaFailure {
        .refused(reason: "cannot use the data directory: \(error)", next: "check its permissions and its disk")
    }

    static func isBusy(_ name: String) -> MetaFailure {
        .refused(reason: "\(name) is already joining or leaving", next: "try again in a minute")
    }
}
