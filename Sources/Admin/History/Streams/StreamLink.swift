import Archive
import Control
import Membership
import Mesh
import Streams

/// Runs the polls and scans of streams on this node or another. Their threads are not those of operators' searches. A request
/// is JSON, and so is the answer to a poll. Any thread. [ADR-0075]
final class StreamLink: Sendable {
    private enum Request: Codable {
        case status(stream: String)
        case scan(FileScan, isLive: Bool)
    }

    /// A member that takes longer for a poll counts as down.
    private static let statusTimeout = Duration.seconds(2)

    private let node: String
    private let archive: LocalArchive
    private let progress: WriteProgress
    /// Nil on a standalone node.
    private let channel: ControlChannel?
    /// Each other node has one request in them for each of its threads.
    private let liveRequests = WorkerPool("stream-live", threads: 2, queued: 1024)
    private let scans = WorkerPool("stream-scan", threads: 2, queued: 1024)

    init(_ plane: ControlPlane) {
        node = plane.nodeName
        archive = plane.archive
        progress = WriteProgress(archive, rules: plane.rules.active)
        channel = plane.cluster.map { ControlChannel($0, method: .stream) }
    }

    func serve() {
        channel?.serve { [self] body, reply in
            do throws(ControlError) {
                let request = try ControlJSON.decode(Request.self, from: body)
                let isLive = if case .scan(_, false) = request { false } else { true }
                try (isLive ? liveRequests : scans).submit { [self] in
                    if !isLive { LocalArchive.lowerThreadPriority() }
                    reply(Result { try answer(request) }.mapError { .refused("\($0)") })
                }
            } catch { reply(.failure(.refused(error.message))) }
        }
    }

    func stop() {
        liveRequests.stop()
        scans.stop()
    }

    private func answer(_ request: Request) throws -> [UInt8] {
        switch request {
        case .status(let stream): try ControlJSON.encode(progress.status(of: stream))
        case .scan(let scan, _): try archive.run(scan).encoded
        }
    }

    func status(of stream: String, on member: String, reply: @escaping @Sendable (LaneStatus?) -> Void) {
        guard member != node else { return reply(progress.status(of: stream)) }
        guard let channel, let request = try? ControlJSON.encode(Request.status(stream: stream)) else {
            return reply(nil)
        }
        // Whatever has gone wrong, readers learn of it as a gap of that member.
        channel.call(member, request, timeout: Self.statusTimeout) { result in
            reply(try? ControlJSON.decode(LaneStatus.self, from: result.get()))
        }
    }

    /// Blocks.
    func run(_ scan: FileScan, on holder: String?, isLive: Bool) throws -> FileScan.Result {
        guard let holder, holder != node, let channel else { return try archive.run(scan) }
        let request = try ControlJSON.encode(Request.scan(scan, isLive: isLive))
        switch channel.send(request, to: [holder], timeout: isLive ? Self.statusTimeout : .seconds(10))()[holder] {
        case .success(let body):
            guard let result = FileScan.Result(decoding: body) else {
                throw ArchiveError("the answer of \(holder) is malformed")
            }
            return result
        case .failure(.refused(let reason)): throw ArchiveError("\(holder): \(reason)")
        default: throw ArchiveError("\(holder) did not answer")
        }
    }
}
