package import Buffers
import Synchronization

extension MeshLinks {
    /// Asks all nodes that can be reached, and waits for them. Not for an event loop.
    /// - Returns: one result for each.
    package func callAll(
        _ method: MeshMethod, _ body: [UInt8] = [], timeoutMilliseconds: Int, runtime: any Runtime
    ) -> [NodeName: Result<[UInt8], MeshError>] {
        let peers = peers
        let results = Mutex<[NodeName: Result<[UInt8], MeshError>]>(
            Dictionary(peers.map { ($0.name, .failure(.timedOut)) }) { $1 })
        let done = runtime.makeSemaphore()
        for peer in peers {
            call(peer.name, method: method, body: body, timeoutMilliseconds: timeoutMilliseconds) { result in
                results.withLock { $0[peer.name] = result }
                done.signal()
            }
        }
        // A mesh that stops may answer nothing any more.
        let deadline = runtime.now + Int64(timeoutMilliseconds) + 500
        for _ in peers { done.wait(milliseconds: Int(max(0, deadline - runtime.now))) }
        return results.withLock { $0 }
    }
}
