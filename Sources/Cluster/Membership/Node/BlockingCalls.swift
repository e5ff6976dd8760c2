import Dispatch
import Synchronization

/// Calls other nodes and waits for their answers, until the node stops. Thread-safe; not for an event loop.
final class BlockingCalls: Sendable {
    private let mesh: any ClusterMesh
    private let stopping = Atomic(false)

    init(mesh: any ClusterMesh) { self.mesh = mesh }

    var isStopping: Bool { stopping.load(ordering: .acquiring) }

    /// Ends all waits, and every later one after 100 ms.
    func stop() { stopping.store(true, ordering: .releasing) }

    /// - Parameter endsAtStop: false for a call that is part of the stop.
    func call(
        _ node: NodeName, _ method: MeshMethod, _ body: [UInt8], timeoutMilliseconds: Int, endsAtStop: Bool = true
    ) -> Result<[UInt8], MeshError> {
        let done = DispatchSemaphore(value: 0)
        let answer = Mutex<Result<[UInt8], MeshError>>(.failure(.timedOut))
        mesh.call(node, method: method, body: body, timeoutMilliseconds: timeoutMilliseconds) { result in
            answer.withLock { $0 = result }
            done.signal()
        }
        if endsAtStop { wait(for: done) } else { _ = done.wait(timeout: .now() + .milliseconds(timeoutMilliseconds)) }
        return answer.withLock { $0 }
    }

    func connect(_ address: String, timeoutMilliseconds: Int = 5000) -> Result<MeshPeer, MeshError> {
        let done = DispatchSemaphore(value: 0)
        let answer = Mutex<Result<MeshPeer, MeshError>>(.failure(.timedOut))
        mesh.connect(to: address, timeoutMilliseconds: timeoutMilliseconds) { result in
            answer.withLock { $0 = result }
            done.signal()
        }
        wait(for: done)
        return answer.withLock { $0 }
    }

    /// - Returns: false at the deadline, and when the node stops.
    @discardableResult
    func wait(for done: DispatchSemaphore, until deadline: DispatchTime = .distantFuture) -> Bool {
        while done.wait(timeout: min(deadline, .now() + .milliseconds(100))) == .timedOut {
            if DispatchTime.now() >= deadline || isStopping { return false }
        }
        return true
    }

    /// Polls a condition.
    /// - Returns: false if it does not hold at the timeout.
    @discardableResult
    func wait(milliseconds: Int, until condition: () -> Bool) -> Bool {
        let deadline = DispatchTime.now() + .milliseconds(milliseconds)
        while !condition() {
            guard DispatchTime.now() < deadline else { return false }
            Self.sleep(milliseconds: 5)
        }
        return true
    }

    static func sleep(milliseconds: Int) {
        _ = DispatchSemaphore(value: 0).wait(timeout: .now() + .milliseconds(milliseconds))
    }
}
