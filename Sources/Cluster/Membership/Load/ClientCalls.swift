import Mesh

/// Asks other nodes to kick or shed clients, and answers their requests. Thread-safe.
package struct ClientCalls: Sendable {
    private static let timeout = 5000

    let context: ClusterContext

    /// - Parameter kick: ends a client's connection and session; false if there is none. May block.
    package func acceptKicks(_ kick: @escaping @Sendable (_ clientID: String) -> Bool) {
        context.mesh.handle(.kick) { [background = context.background] _, body, reply in
            let clientID = String(decoding: body, as: UTF8.self)
            background.async { reply(.success([kick(clientID) ? 1 : 0])) }
        }
    }

    /// - Parameter shed: begins to move clients, on the mesh's thread; returns why it does not.
    package func acceptShedding(_ shed: @escaping @Sendable (SheddingRequest) -> String?) {
        context.mesh.handle(.drain) { _, body, reply in
            do throws(MetaFormatError) {
                reply(shed(try SheddingRequest(decoding: body)).map { .failure(.refused($0)) } ?? .success([]))
            } catch { reply(.failure(.refused(error.description))) }
        }
    }

    /// Blocks, like the next.
    /// - Returns: false if the node has no such client.
    package func kick(_ clientID: String, on node: String) throws(MetaFailure) -> Bool {
        switch context.calls.call(NodeName(node), .kick, Array(clientID.utf8), timeoutMilliseconds: Self.timeout) {
        case .success(let answer): return answer.first == 1
        case .failure(.refused(let reason)): throw .refused(reason: "\(node): \(reason)", next: "try again")
        case .failure(.notConnected): throw .refused(reason: "\(node) is unreachable", next: "run the command there")
        case .failure(.timedOut), .failure(.linkLost):
            throw .outcomeUnknown(reason: "\(node) did not respond", next: "run sluice ctl clients list there")
        }
    }

    package func shed(_ request: SheddingRequest, on node: String) throws(MetaFailure) {
        switch context.calls.call(NodeName(node), .drain, request.encoded, timeoutMilliseconds: Self.timeout) {
        case .success: return
        case .failure(.refused(let reason)): throw .refused(reason: "\(node): \(reason)", next: "")
        case .failure(.notConnected): throw .refused(reason: "\(node) is unreachable", next: "check its log")
        case .failure(.timedOut), .failure(.linkLost):
            throw .outcomeUnknown(reason: "\(node) did not respond", next: "sluice ctl cluster status")
        }
    }
}
