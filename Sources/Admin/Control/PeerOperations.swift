import Membership
import Mesh

/// Runs operations on other members, and theirs here. Members trust each other's word on who the caller is.
///
/// A request is a JSON header, a line feed and the operation's JSON request. A reply is the byte 1 and the JSON
/// response, or the byte 0 and a ``ControlError``.
struct PeerOperations: Sendable {
    private struct Header: Codable {
        let operation: String
        let caller: Caller
    }

    private let channel: ControlChannel
    private let workers: WorkerPool

    init(_ cluster: ClusterNode) {
        channel = ControlChannel(cluster)
        workers = WorkerPool("peer-control", threads: 4, queued: 128, runtime: cluster.runtime)
    }

    func serve(_ plane: ControlPlane) {
        let all = ControlOperations.all + type(of: plane.history).operations
        let operations = Dictionary(uniqueKeysWithValues: all.map { ($0.name, $0) })
        channel.serve { [weak plane, workers] request, reply in
            guard let plane else { return reply(.failure(.refused("the node is stopping"))) }
            do throws(ControlError) { try workers.submit { reply(Self.answer(request, operations, plane)) } } catch {
                reply(.failure(.refused(error.message)))
            }
        }
    }

    func stop() { workers.stop() }

    /// - Returns: a function that waits for the responses.
    func send<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: [UInt8], as caller: Caller, to nodes: [String]
    ) -> () -> [String: Result<[UInt8], ControlError>] {
        let header: [UInt8]
        do throws(ControlError) {
            header = try ControlJSON.encode(Header(operation: operation.name, caller: caller))
        } catch {
            return { Dictionary(uniqueKeysWithValues: nodes.map { ($0, .failure(error)) }) }
        }
        let wait = channel.send(
            header + [0x0A] + request, to: nodes, timeout: operation.peerTimeout)
        return {
            Dictionary(uniqueKeysWithValues: wait().map { node, reply in (node, Self.response(reply, from: node)) })
        }
    }

    private static func answer(
        _ request: [UInt8], _ operations: [String: any AnyControlOperation], _ plane: ControlPlane
    ) -> Result<[UInt8], MeshError> {
        let parts = request.split(separator: 0x0A, maxSplits: 1)
        guard parts.count == 2 else { return .failure(.refused("the request is malformed")) }
        do throws(ControlError) {
            let header = try ControlJSON.decode(Header.self, from: Array(parts[0]))
            guard let operation = operations[header.operation] else {
                return .failure(.refused("it runs a version without \(header.operation)"))
            }
            return .success([1] + (try operation.run(json: Array(parts[1]), on: plane, node: nil, as: header.caller)))
        } catch let failure {
            return Result { () throws(ControlError) in [0] + (try ControlJSON.encode(failure)) }.mapError {
                .refused($0.message)
            }
        }
    }

    private static func response(_ reply: Result<[UInt8], MeshError>, from node: String) -> Result<
        [UInt8], ControlError
    > {
        Result { () throws(ControlError) in
            switch reply {
            case .success(let bytes):
                guard bytes.first == 1 else {
                    throw try ControlJSON.decode(ControlError.self, from: Array(bytes.dropFirst()))
                }
                return Array(bytes.dropFirst())
            case .failure(.refused(let reason)): throw ControlError(.unavailable, "\(node) did not answer: \(reason)")
            case .failure(.notConnected):
                throw ControlError(.unavailable, "\(node) did not answer: it is down or unreachable")
            case .failure: throw ControlError(.unavailable, "\(node) did not answer in time")
            }
        }
    }
}
