import Buffers
package import Mesh
import Synchronization

/// Carries administrative requests between members. Their content is the caller's business.
package struct ControlChannel: Sendable {
    package typealias Reply = @Sendable (Result<[UInt8], MeshError>) -> Void

    private let mesh: any ClusterMesh
    private let method: MeshMethod
    private let runtime: any Runtime

    package init(_ node: ClusterNode, method: MeshMethod = .control) {
        mesh = node.context.mesh
        self.method = method
        runtime = node.runtime
    }

    /// - Parameter handler: runs on the mesh's thread, so it must not block.
    package func serve(_ handler: @escaping @Sendable (_ request: [UInt8], _ reply: @escaping Reply) -> Void) {
        mesh.handle(method) { _, body, reply in handler(body, reply) }
    }

    /// - Parameter reply: runs on the mesh's thread, so it must not block.
    package func call(_ node: String, _ request: [UInt8], timeout: Duration, reply: @escaping Reply) {
        let milliseconds = Int(timeout / .milliseconds(1))
        mesh.call(NodeName(node), method: method, body: request, timeoutMilliseconds: milliseconds, completion: reply)
    }

    /// Sends a request to several nodes at once.
    /// - Returns: a function that blocks until all have answered or timed out.
    package func send(
        _ request: [UInt8], to nodes: [String], timeout: Duration
    ) -> () -> [String: Result<[UInt8], MeshError>] {
        let results = Results()
        let done = runtime.makeSemaphore()
        // A mesh that is stopping may never call back.
        let deadline = runtime.now + Int64(timeout / .milliseconds(1)) + 500
        for node in nodes {
            results.byNode.withLock { $0[node] = .failure(.timedOut) }
            call(node, request, timeout: timeout) { result in
                results.byNode.withLock { $0[node] = result }
                done.signal()
            }
        }
        return {
            for _ in nodes { done.wait(milliseconds: Int(max(0, deadline - runtime.now))) }
            return results.byNode.withLock { $0 }
        }
    }

    private final class Results: Sendable {
        let byNode = Mutex<[String: Result<[UInt8], MeshError>]>([:])
    }
}
