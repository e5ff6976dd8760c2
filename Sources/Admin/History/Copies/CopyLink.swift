import Archive
import Control
import Membership
import Synchronization

/// Carries reports and chunks between nodes, beside the Raft logs. A request is one byte for its kind, and then an
/// ``Exchange`` as JSON or a ``CopyChunk``. Any thread. [ADR-0038]
final class CopyLink: Sendable {
    /// Sent in both directions.
    private struct Exchange: Codable {
        var report: NodeReport
        /// Of the list that the sender has of the other node's files.
        var knownDigest: String?
    }

    private enum Kind: UInt8 { case exchange = 1, chunk = 2 }

    private let channel: ControlChannel
    private let reports: ReportBook
    /// By node, the digest of this node's list that it has.
    private let acknowledged = Mutex<[String: String]>([:])
    private let exchanges = WorkerPool("archive-reports", threads: 1, queued: 128)
    /// One thread, so that no two write to one file.
    private let receivers = WorkerPool("archive-copies", threads: 1, queued: 128)

    init(_ cluster: ClusterNode, reports: ReportBook) {
        channel = ControlChannel(cluster, method: .archive)
        self.reports = reports
    }

    /// - Parameters:
    ///   - report: makes this node's.
    ///   - receive: stores a chunk.
    func serve(
        report: @escaping @Sendable () throws -> NodeReport,
        receive: @escaping @Sendable (CopyChunk) throws -> CopyChunk.Receipt
    ) {
        channel.serve { [self] request, reply in
            let isChunk = request.first == Kind.chunk.rawValue
            do throws(ControlError) {
                try (isChunk ? receivers : exchanges).submit { [self] in
                    let body = Array(request.dropFirst())
                    let result = Result<[UInt8], any Error> {
                        guard isChunk else { return try answer(exchange: body, with: report()) }
                        guard let chunk = CopyChunk(decoding: body) else {
                            throw ArchiveError("the chunk is malformed")
                        }
                        return try receive(chunk).encoded
                    }
                    reply(result.mapError { .refused("\($0)") })
                }
            } catch { reply(.failure(.refused(error.message))) }
        }
    }

    func stop() {
        exchanges.stop()
        receivers.stop()
    }

    // MARK: Reports

    /// Gives the nodes this node's report, and puts theirs into the book. Blocks.
    func exchange(_ own: NodeReport, with nodes: [String]) throws(ControlError) {
        let behind = try exchangeOnce(own, with: nodes)
        _ = try exchangeOnce(own, with: behind)
    }

    /// - Returns: the nodes that lack the list of files, as after their restart.
    private func exchangeOnce(_ own: NodeReport, with nodes: [String]) throws(ControlError) -> [String] {
        let waits = try nodes.map { node throws(ControlError) in
            let request = try encode(own, for: node, knownDigest: acknowledged.withLock { $0[node] })
            return channel.send([Kind.exchange.rawValue] + request, to: [node], timeout: .seconds(2))
        }
        // A node that does not answer is asked again in the next round, and its last report ages.
        var behind: [String] = []
        for case let (node, .success(body)) in waits.flatMap({ $0() }) {
            let theirs = try ControlJSON.decode(Exchange.self, from: body)
            reports.add(theirs.report)
            acknowledged.withLock { $0[node] = theirs.knownDigest }
            if theirs.knownDigest != own.digest { behind.append(node) }
        }
        return behind
    }

    private func answer(exchange body: [UInt8], with own: NodeReport) throws(ControlError) -> [UInt8] {
        let theirs = try ControlJSON.decode(Exchange.self, from: body)
        reports.add(theirs.report)
        // A node stops as soon as its last report is answered.
        if theirs.report.isFinal { reports.store() }
        return try encode(own, for: theirs.report.node, knownDigest: theirs.knownDigest)
    }

    private func encode(_ own: NodeReport, for node: String, knownDigest: String?) throws(ControlError) -> [UInt8] {
        var exchange = Exchange(report: own, knownDigest: reports.digest(of: node))
        if knownDigest == own.digest { exchange.report.finished = nil }
        return try ControlJSON.encode(exchange)
    }

    // MARK: Chunks

    /// Blocks until the node has stored it.
    func send(_ chunk: CopyChunk, to node: String, timeout: Duration) throws(ArchiveError) -> CopyChunk.Receipt {
        switch channel.send([Kind.chunk.rawValue] + chunk.encoded, to: [node], timeout: timeout)()[node] {
        case .success(let body):
            guard let receipt = CopyChunk.Receipt(decoding: body) else { throw ArchiveError("its answer is malformed") }
            return receipt
        case .failure(.refused(let reason)): throw ArchiveError(reason)
        default: throw ArchiveError("it did not answer")
        }
    }
}
