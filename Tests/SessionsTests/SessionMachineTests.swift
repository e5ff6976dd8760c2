import Buffers
import Sessions
import Storage
import TestSupport
import Testing

@Suite struct SessionMachineTests {
    /// The second machine commits at other times, loses what it has not committed, and is replaced by copies of the first.
    @Test(arguments: 1...TestSize.count(3, full: 12))
    func `two machines follow the model and have equal digests, however one of them is restarted`(seed: UInt64) throws {
        let simulation = SessionSimulation(seed: seed)
        let (steady, restarted) = (try TestMachine(), try TestMachine())
        for step in 1...1000 {
            simulation.step()
            try catchUp(steady, with: simulation.log)
            try steady.machine.commit()
            try steady.checkConsistency()
            try compare(steady, with: simulation.model, step: step)
            if simulation.oneIn(60) { try restarted.reopen() }
            if simulation.oneIn(200) { try restarted.replace(byCopyOf: steady) }
            try catchUp(restarted, with: simulation.log)
            guard simulation.oneIn(5) else { continue }
            try restarted.machine.commit()
            try restarted.checkConsistency()
            try #require(restarted.machine.digest == steady.machine.digest, "step \(step)")
            try #require(restarted.machine.filterDigest == steady.machine.filterDigest, "step \(step)")
            let expected = simulation.model.sessions.map { $0.queue.map(\.body) }
            try #require(try sessions(of: restarted).map(restarted.bodies) == expected, "step \(step)")
        }
        #expect(simulation.model.missingCases.isEmpty)
    }

    @Test(arguments: 1...4)
    func `an import that is interrupted and then sent twice brings each message once`(seed: UInt64) throws {
        let simulation = SessionSimulation(seed: seed)
        while simulation.model.sessions.count(where: { $0.queue.count > 2 }) < 3 { simulation.step() }
        let (source, target) = (try TestMachine(), try TestMachine())
        try catchUp(source, with: simulation.log)
        try source.machine.commit()
        var steps: [[UInt8]] = []
        func add(_ command: Command) {
            let step = Command.importStep(source: 7, number: UInt64(steps.count + 1))
            steps.append(OutputBuffer.encode(step.append) + OutputBuffer.encode(command.append))
        }
        try SessionExport.run(source.machine) { add($0) }
        add(.importEnd(source: 7))

        try target.apply(LogEntry.register(Registration(run: 1, name: "n")).encoded)
        for (index, count) in [steps.count / 2, steps.count, steps.count].enumerated() {
            try target.apply(encodeBatch(run: 1, number: UInt64(index + 1), Array(steps.prefix(count).joined())))
            try target.machine.commit()
            try target.checkConsistency()
            try target.reopen()
        }
        let expected = simulation.model.sessions.filter(\.status.isPersistent)
        #expect(try sessions(of: target).map(target.bodies) == expected.map { $0.queue.map(\.body) })
        #expect(sessions(of: target).map { Outline($0).lists } == expected.map { Outline($0).lists })
        // Packet identifiers follow from positions, so the messages that a client may have seen keep theirs.
        for (session, model) in zip(sessions(of: target), expected) where !model.hasEnded {
            #expect(session.image.sent.map(\.position) == model.queue.prefix(model.fedCount).map(\.position))
        }
    }

    @Test func `a flow's number survives a restart, and a former holder's conditional command is skipped`() throws {
        let target = try TestMachine()
        var numbers: [UInt64: UInt64] = [:]
        func apply(_ commands: [Command], from run: UInt64) throws {
            numbers[run, default: 0] += 1
            let bytes = commands.flatMap { OutputBuffer.encode($0.append) }
            try target.apply(encodeBatch(run: run, number: numbers[run, default: 0], bytes))
        }
        func delay(_ key: UInt8, flow: UInt64, epoch: UInt64) throws {
            try [key].withUnsafeBytes { bytes in
                try apply(
                    [
                        .ifHeld(epoch: epoch), .delay(key: bytes, value: bytes),
                        .beginNumberedFlow(epoch: epoch, number: flow),
                    ],
                    from: 1)
            }
        }
        for run: UInt64 in [1, 2] {
            try target.apply(LogEntry.register(Registration(run: run, name: "\(run)")).encoded)
        }
        var attach = Attach(client: [1], owner: nil, shard: 0)
        try apply([.attach(attach)], from: 1)
        attach.epoch = target.machine.lastEpoch
        attach.isForced = true
        try delay(1, flow: 0x1_0007, epoch: attach.epoch)
        try apply([.attach(attach)], from: 2)
        try delay(2, flow: 0x1_0008, epoch: attach.epoch)
        try target.machine.commit()
        try target.reopen()

        #expect(Array(target.machine.delayed.keys) == [[1]])
        let encoded = OutputBuffer.encode(try #require(sessions(of: target).first).image.append)
        let image = encoded.withUnsafeBytes { bytes in
            var input = StoredReader(bytes)
            return SessionImage(&input)
        }
        #expect(image.flows == [7])
        #expect(image.lastFlowNumber == 0x1_0007)
    }

    @Test func `an entry or a command of a later version is not skipped`() throws {
        let target = try TestMachine()
        try target.apply(LogEntry.register(Registration(run: 1, name: "n")).encoded)
        for entry in [[200], encodeBatch(run: 1, number: 1, [200])] {
            #expect(throws: SessionMachine.Failure.self) { try target.apply(entry) }
        }
        #expect(target.machine.position.sequence == 1)
    }

    private func catchUp(_ target: TestMachine, with log: [[UInt8]]) throws {
        for entry in log[Int(target.machine.position.sequence)...] { try target.apply(entry) }
    }

    private func sessions(of target: TestMachine) -> [SessionState] { target.machine.sessions.sorted { $0.id < $1.id } }

    private func compare(_ target: TestMachine, with model: SessionModel, step: Int) throws {
        let (found, expected) = (sessions(of: target).map { Outline($0) }, model.sessions.map { Outline($0) })
        try #require(found == expected, "step \(step)")
        let nodes = target.machine.nodes
        try #require(nodes.mapValues(\.registration) == model.nodes.mapValues(\.registration), "step \(step)")
        try #require(nodes.mapValues(\.isFenced) == model.nodes.mapValues(\.isFenced), "step \(step)")
    }
}

/// What the machine and the model both know of a session.
private struct Outline: Equatable {
    struct Lists: Equatable {
        var client: [UInt8]
        var hasEnded: Bool
        var subscriptions: [String: UInt8]
        var flows: [UInt16]
        var released: [UInt16]
        var qos: [UInt8]
    }

    var lists: Lists
    var epoch: UInt64
    var run: UInt64
    var positions: [UInt64]
    /// Nil once it has ended.
    var sentBelow: UInt64?

    init(_ session: SessionState) {
        let image = session.image
        let queue = (0..<session.queue.count).map { session.queue[$0] }
        let subscriptions = image.subscriptions.map { (String(decoding: $0.filter, as: UTF8.self), $0.qos) }
        lists = Lists(
            client: session.client, hasEnded: session.endReason != nil,
            subscriptions: Dictionary(uniqueKeysWithValues: subscriptions), flows: image.flows,
            released: image.released,
            qos: queue.map(\.note.qos))
        (epoch, run, positions) = (session.epoch, session.run, queue.map(\.position))
        sentBelow = session.endReason == nil ? session.status.sentBelow : nil
    }

    init(_ session: SessionModel.Session) {
        lists = Lists(
            client: session.client, hasEnded: session.hasEnded, subscriptions: session.subscriptions,
            flows: session.flows.sorted(), released: session.released, qos: session.queue.map(\.qos))
        (epoch, run, positions) = (session.epoch, session.run, session.queue.map(\.position))
        sentBelow = session.hasEnded ? nil : session.status.sentBelow
    }
}
