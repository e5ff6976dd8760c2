import Buffers
import NIOCore

/// A call that waits for its answer.
struct PendingCall {
    var timeout: Scheduled<Void>
    var completion: @Sendable (Result<[UInt8], MeshError>) -> Void
}

/// One connection that carries frames: the link to a peer, or a guest's, which carries calls alone.
///
/// Confined to the mesh's event loop, hence the unchecked conformance.
final class MeshLink: ConnectionUser, @unchecked Sendable {
    /// Bytes that one write gathers.
    private static let writeSize = 256 * 1024
    /// What a frame's header alone reserves. The buffer of a larger frame grows as its bytes arrive.
    private static let maxReservedBytes = 16 << 20
    /// Of batches: when so many have come they are acknowledged at once. A small part of ``MeshOptions/window``.
    private static let mostOwedBytes = 256 * 1024
    private static let acknowledgementDelay = TimeAmount.milliseconds(5)
    /// Longer than a commit window, so that the acknowledgement usually goes with the next batch. Only a stop waits for it.
    private static let replicationAcknowledgementDelay = TimeAmount.milliseconds(50)
    static let mostCalls = 1024
    /// Bytes of requests that may wait to be written.
    static let mostCallBytes = 16 << 20

    let connection: MeshConnection
    let hello: MeshHello
    /// Nil: a guest's.
    let peer: PeerState?
    private unowned let core: MeshCore
    private let mine: ResumePoint
    private(set) var isResumed = false
    /// The beginning of a frame whose end has not come.
    private var partial = OutputBuffer(capacity: 256)
    /// Frames of no lane, which go first.
    private var control = ByteBuffer()
    private var scratch = ByteBuffer()
    private var hasWritten = false
    /// Of batches that have come and were not acknowledged.
    private var owedBytes = 0
    private var isAcknowledgementDue = false
    private var promisedBy: NIODeadline?
    var calls: [UInt64: PendingCall] = [:]
    private var lastCall: UInt64 = 0
    /// Calls of the other end that are being answered.
    private var serving: Set<UInt64> = []
    /// Why it ends when what is being served has been answered: the node is no member any more.
    private var ending: String?
    private var lastUsed: NIODeadline
    private var lastHeard: NIODeadline
    private(set) var peerClock = PeerClock()

    init(core: MeshCore, connection: MeshConnection, hello: MeshHello, peer: PeerState?) {
        self.core = core
        self.connection = connection
        self.hello = hello
        self.peer = peer
        lastUsed = core.loop.now
        lastHeard = lastUsed
        mine = ResumePoint(
            association: peer?.association ?? 0, proposal: core.runtime.random(),
            received: peer?.lanes.map(\.received) ?? [])
        if let peer {
            // First, so that the answer arrives before any batch: a node has the cluster time before it gets data.
            reportClock()
            control.writeFrame(.resume, body: mine.encoded)
            for lane in peer.lanes {
                lane.sent = 0
                lane.inFlight = 0
                lane.acknowledged = lane.received
            }
        }
    }

    var mayRead: Bool { true }

    func closed(_ reason: String) {
        let waiting = calls
        calls = [:]
        serving = []
        core.ended(self, reason)
        for call in waiting.sorted(by: { $0.key < $1.key }).map(\.value) {
            call.timeout.cancel()
            call.completion(.failure(.linkLost))
        }
    }

    var isServing: Bool { !serving.isEmpty }
    var isEnding: Bool { ending != nil }

    /// Carries only answers from here on, and ends with the last, or soon: who leaves hears of it by an answer.
    func endWhenAnswered(_ reason: String) {
        ending = reason
        core.loop.scheduleTask(in: .seconds(5)) { [weak self] in self?.connection.close(reason) }
    }

    // MARK: Reading

    func received(_ buffer: inout ByteBuffer) {
        let now = core.loop.now
        lastHeard = now
        peer?.lastHeard = now
        while connection.isOpen, buffer.readableBytes > 0 {
            let problem = buffer.readWithUnsafeReadableBytes { bytes in
                partial.isEmpty ? readFrame(bytes) : completeFrame(bytes)
            }
            if let problem { return connection.close(problem) }
        }
    }

    /// Takes a frame where it lies; one that is cut off is put together first.
    /// - Returns: how many bytes it had, and what is wrong with it.
    private func readFrame(_ bytes: Bytes) -> (Int, String?) {
        guard let header = FrameHeader(bytes), bytes.count >= header.frameSize else { return completeFrame(bytes) }
        return (header.frameSize, take(header, Bytes(rebasing: bytes[FrameHeader.size..<header.frameSize])))
    }

    private func completeFrame(_ bytes: Bytes) -> (Int, String?) {
        let wanted = FrameHeader(partial.bytes)?.frameSize ?? FrameHeader.size
        let count = min(wanted - partial.count, bytes.count)
        partial.append(Bytes(rebasing: bytes[..<count]))
        guard let header = FrameHeader(partial.bytes) else { return (count, nil) }
        guard header.length <= core.options.frameLimit else {
            return (count, "a frame of \(header.length) bytes exceeds the limit")
        }
        guard partial.count == header.frameSize else {
            partial.reserve(max(0, min(header.frameSize, Self.maxReservedBytes) - partial.count))
            return (count, nil)
        }
        let problem = take(header, Bytes(rebasing: partial.bytes[FrameHeader.size...]))
        if partial.capacity > Self.writeSize { partial = OutputBuffer(capacity: 256) } else { partial.removeAll() }
        return (count, problem)
    }

    func readComplete() { pump() }
    func writabilityChanged() { if connection.isWritable { pump() } }

    /// - Returns: what is wrong with it.
    private func take(_ header: FrameHeader, _ payload: Bytes) -> String? {
        switch FrameType(rawValue: header.type) {
        case .resume: return resume(payload)
        case .batch: return isEnding ? nil : takeBatch(header, payload)
        case .acknowledgement: return isEnding ? nil : takeAcknowledgement(header)
        case .keepAlive: return nil
        case .clock:
            takeClockReport(payload)
            return nil
        case .request:
            takeRequest(header, payload)
            return nil
        case .response:
            takeResponse(header, payload)
            return nil
        case .goodbye:
            if let peer, !isEnding { core.takeDown(peer, "the node was stopped", loss: .orderly) }
            return "the node was stopped"
        // A later version's: it says by its feature level when it depends on the answer.
        case nil: return nil
        }
    }

    private func resume(_ payload: Bytes) -> String? {
        guard let peer, !isResumed, let theirs = ResumePoint(decoding: payload) else { return "unexpected resume" }
        guard peer.association == mine.association else { return "the node was declared down" }
        if mine.resumes(theirs), peer.isUp, peer.peer?.incarnation == hello.incarnation {
            guard core.resume(peer, theirs) else { return "it reports data that was never sent" }
        } else {
            core.bringUp(peer, hello, mine.newAssociation(with: theirs))
        }
        isResumed = true
        return nil
    }

    private func takeBatch(_ header: FrameHeader, _ payload: Bytes) -> String? {
        guard let peer, isResumed, let identity = peer.peer else { return "unexpected batch" }
        guard header.detail >= 1, Int(header.detail) <= peer.lanes.count else { return "a batch for an unknown lane" }
        let lane = peer.lanes[Int(header.detail) - 1]
        if header.number <= lane.received { return nil }
        guard header.number == lane.received + 1 else { return "a batch is missing" }
        lane.received = header.number
        owedBytes += payload.count
        if let owner = core.owners[Int(header.detail) - 1] {
            owner.received(payload, from: identity)
        } else {
            lane.keep(payload)
        }
        return nil
    }

    private func takeAcknowledgement(_ header: FrameHeader) -> String? {
        guard let peer, isResumed, header.detail >= 1, Int(header.detail) <= peer.lanes.count else {
            return "unexpected acknowledgement"
        }
        let lane = peer.lanes[Int(header.detail) - 1]
        guard header.number <= lane.highest else { return "it acknowledged a batch that was never sent" }
        core.acknowledged(peer, lane, upTo: header.number)
        return nil
    }

    // MARK: Clocks

    /// Sent with the next write.
    func reportClock() {
        guard let clock = core.clock, peer != nil, !isEnding else { return }
        control.writeFrame(.clock, body: clock.report(for: peerClock).encoded)
    }

    /// A clock beyond the range of a report is ignored; its link still works.
    private func takeClockReport(_ payload: Bytes) {
        guard let clock = core.clock, peer != nil, let report = ClockReport(decoding: payload) else { return }
        let isFirst = !peerClock.hasReport
        peerClock.receive(report, now: clock.now)
        if isFirst { reportClock() } else { clock.update() }
    }

    // MARK: Calls

    func call(
        _ method: MeshMethod, _ body: [UInt8], timeoutMilliseconds: Int,
        _ completion: @escaping @Sendable (Result<[UInt8], MeshError>) -> Void
    ) {
        guard peer == nil || isResumed else { return completion(.failure(.notConnected)) }
        guard calls.count < Self.mostCalls, control.readableBytes + body.count <= Self.mostCallBytes else {
            return completion(.failure(.refused("too many calls to \(hello.name) are pending")))
        }
        lastCall += 1
        let id = lastCall
        let timeout = core.loop.scheduleTask(in: .milliseconds(Int64(timeoutMilliseconds))) { [weak self] in
            guard let call = self?.calls.removeValue(forKey: id) else { return }
            call.completion(.failure(.timedOut))
        }
        calls[id] = PendingCall(timeout: timeout, completion: completion)
        lastUsed = core.loop.now
        control.writeFrame(.request, detail: method.rawValue, number: id, body: body)
        pump()
    }

    private func takeRequest(_ header: FrameHeader, _ payload: Bytes) {
        lastUsed = core.loop.now
        let id = header.number
        guard let method = MeshMethod(rawValue: header.detail) else {
            return refuse(id, "method \(header.detail) is unknown here")
        }
        guard peer.map({ _ in isResumed && !isEnding }) ?? core.mayGuest(hello, call: method) else {
            return refuse(id, "a node that is not a member may only join")
        }
        guard let handler = core.handler(of: method) else { return refuse(id, "\(method) is not served here") }
        guard serving.count < Self.mostCalls, serving.insert(id).inserted else {
            return refuse(id, "too many calls are in progress")
        }
        handler(peer?.peer ?? hello.peer(slot: -1), [UInt8](payload)) { [weak self, core] result in
            core.execute { [weak self] in self?.answer(id, result) }
        }
    }

    private func answer(_ id: UInt64, _ result: Result<[UInt8], MeshError>) {
        guard connection.isOpen, serving.remove(id) != nil else { return }
        lastUsed = core.loop.now
        switch result {
        case .success(let body) where control.readableBytes + body.count <= core.options.backlogLimit - FrameHeader.size:
            control.writeFrame(.response, number: id, body: body)
        case .success: refuse(id, "the responses are too large")
        case .failure(.refused(let reason)): refuse(id, reason)
        case .failure(let error): refuse(id, "\(error)")
        }
        pump()
        if let ending, serving.isEmpty { connection.closeAfterFlush(ending) }
    }

    private func refuse(_ id: UInt64, _ reason: String) {
        control.writeFrame(.response, detail: 1, number: id, body: Array(reason.utf8.prefix(4096)))
    }

    private func takeResponse(_ header: FrameHeader, _ payload: Bytes) {
        // One that comes after its time finds nobody.
        guard let call = calls.removeValue(forKey: header.number) else { return }
        call.timeout.cancel()
        call.completion(
            header.detail == 0
                ? .success([UInt8](payload)) : .failure(.refused(String(decoding: payload, as: UTF8.self))))
    }

    // MARK: Writing

    /// Writes what there is, as far as the other end reads.
    func pump() {
        while connection.isWritable {
            scratch.clear()
            if control.readableBytes > 0 { swap(&scratch, &control) }
            if let peer, isResumed, !isEnding { gather(peer) }
            let count = scratch.readableBytes
            guard count > 0 else { return }
            hasWritten = true
            peer?.bytesSent += count
            connection.write(scratch)
        }
    }

    private func gather(_ peer: PeerState) {
        acknowledge(peer)
        for lane in peer.urgency {
            while lane.sent < lane.unacknowledged.count, lane.inFlight < core.options.window,
                scratch.readableBytes < Self.writeSize
            {
                let batch = lane.unacknowledged[offset: lane.sent]
                scratch.writeFrame(.batch, detail: lane.lane.rawValue, number: batch.number, batch.buffer.bytes)
                lane.sent += 1
                lane.inFlight += batch.buffer.count
                lane.highest = max(lane.highest, batch.number)
            }
        }
    }

    /// Says what has come: with whatever else is written, or when much has, or soon. By itself an acknowledgement costs both
    /// ends as much as a batch.
    private func acknowledge(_ peer: PeerState) {
        guard peer.lanes.contains(where: { owes($0) }) else { return }
        let isDue = isAcknowledgementDue || owedBytes >= Self.mostOwedBytes || scratch.readableBytes > 0
        guard isDue || peer.lanes.contains(where: { $0.sent < $0.unacknowledged.count }) else {
            let isAwaited = peer.lanes.contains { $0.lane != .replication && owes($0) }
            return promise(within: isAwaited ? Self.acknowledgementDelay : Self.replicationAcknowledgementDelay)
        }
        for lane in peer.lanes where owes(lane) {
            lane.acknowledged = lane.received
            scratch.writeFrame(.acknowledgement, detail: lane.lane.rawValue, number: lane.received)
        }
        owedBytes = 0
    }

    private func owes(_ lane: PeerLane) -> Bool {
        lane.acknowledged < lane.received && !lane.isHeld && lane.earlyBytes < core.options.window
    }

    /// Has what has come acknowledged in a moment.
    private func promise(within delay: TimeAmount) {
        let deadline = core.loop.now + delay
        guard deadline < promisedBy ?? .distantFuture else { return }
        promisedBy = deadline
        core.loop.scheduleTask(deadline: deadline) { [weak self] in
            guard let self, promisedBy == deadline else { return }
            promisedBy = nil
            acknowledgeNow()
        }
    }

    func acknowledgeNow() {
        isAcknowledgementDue = true
        pump()
        isAcknowledgementDue = false
    }

    /// Every keep-alive time.
    func tick(_ now: NIODeadline) {
        reportClock()
        if !hasWritten, control.readableBytes == 0 { control.writeFrame(.keepAlive) }
        hasWritten = false
        pump()
        hasWritten = false
        guard peer == nil else { return }
        let failure = TimeAmount.milliseconds(Int64(core.options.failureMilliseconds))
        if now - lastHeard > failure {
            connection.close("silent")
        } else if calls.isEmpty, serving.isEmpty, now - lastUsed > .seconds(60) {
            connection.close("idle")
        }
    }

    func sayGoodbye() {
        control.writeFrame(.goodbye)
        pump()
        connection.closeAfterFlush("stopped")
    }
}

extension CircularBuffer {
    subscript(offset offset: Int) -> Element { self[index(startIndex, offsetBy: offset)] }
}
