import Buffers
import Mesh
import Synchronization

/// Calls other nodes and waits for their answers, until the node stops. Thread-safe; not for an event loop.
final class BlockingCalls: Sendable {
    private let mesh: any ClusterMesh
    private let runtime: any Runtime
    private let stopping = Atomic(false)

    init(mesh: any ClusterMesh, runtime: any Runtime) {
        self.mesh = mesh
        self.runtime = runtime
    }

    var isStopping: Bool { stopping.load(ordering: .acquiring) }

    /// Ends all waits, and every later one after 100 ms.
    func stop() { stopping.store(true, ordering: .releasing) }

    /// - Parameter endsAtStop: false for a call that is part of the stop.
    func call(
        _ node: NodeName, _ method: MeshMethod, _ body: [UInt8], timeoutMilliseconds: Int, endsAtStop: Bool = true
    ) -> Result<[UInt8], MeshError> {
        let done = runtime.makeSemaphore()
        let answer = Mutex<Result<[UInt8], MeshError>>(.failure(.timedOut))
        mesh.call(node, method: method, body: body, timeoutMilliseconds: timeoutMilliseconds) { result in
            answer.withLock { $0 = result }
            done.signal()
        }
        if endsAtStop { wait(for: done) } else { done.wait(milliseconds: timeoutMilliseconds) }
        return answer.withLock { $0 }
    }

    func connect(_ address: String, timeoutMilliseconds: Int = 5000) -> Result<MeshPeer, MeshError> {
        let done = runtime.makeSemaphore()
        let answer = Mutex<Result<MeshPeer, MeshError>>(.failure(.timedOut))
        mesh.connect(to: address, timeoutMilliseconds: timeoutMilliseconds) { result in
            answer.withLock { $0 = result }
            done.signal()
        }
        wait(for: done)
        return answer.withLock { $0 }
    }

    /// - Parameter deadline: monotonic milliseconds.
    /// - Returns: false at the deadline, and when the node stops.
    @discardableResult
    func wait(for done: any TaskSemaphore, until deadline: Int64 = .max) -> Bool {
        while !done.wait(milliseconds: Int(max(0, min(100, deadline - runtime.now)))) {
            if runtime.now >= deadline || isStopping { return false }
        }
        return true
    }

    /// Polls a condition.
    /// - Returns: false if it does not hold at the timeout.
    @discardableResult
    func wait(milliseconds: Int, until condition: () -> Bool) -> Bool {
        runtime.wait(until: runtime.now + Int64(milliseconds), every: 5, for: condition)
    }
}
