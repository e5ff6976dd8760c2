import ClusterSimulation
import Mesh
import Synchronization
import Testing

@Suite("The mesh on simulated TCP") struct SimulatedTCPTests {
    private let hosts = SimulatedHosts()

    @Test func `Batches arrive in order, and calls are answered`() throws {
        let (a, b) = try hosts.pair()
        for number in 0..<100 { a.post([UInt8(number)]) }
        b.mesh.handle(.ping) { _, body, reply in reply(.success(body)) }
        let result = Mutex<Result<[UInt8], MeshError>?>(nil)
        a.mesh.call(b.mesh.name, method: .ping, body: [1], timeoutMilliseconds: 100) { answer in
            result.withLock { $0 = answer }
        }
        hosts.sleep(milliseconds: 50)
        #expect(b.owner.received == (0..<100).map { [UInt8($0)] })
        #expect(result.withLock { $0 } == .success([1]))
        #expect(a.owner.acknowledged == 100)
    }

    @Test func `A short cut or a reset loses nothing`() throws {
        let (a, b) = try hosts.pair()
        hosts.network.cut("a", "b")
        a.post([1])
        hosts.sleep(milliseconds: 1000)
        #expect(b.owner.received == [])
        hosts.network.reset("a", "b")
        hosts.network.heal("a", "b")
        a.post([2])
        hosts.sleep(milliseconds: 1000)
        #expect(b.owner.received == [[1], [2]])
        #expect(a.owner.downs == 0 && a.mesh.counters.linksResumed == 1)
    }

    @Test(arguments: [false, true]) func `A long cut ends in down at both ends`(isOneWay: Bool) throws {
        let (a, b) = try hosts.pair()
        if isOneWay { hosts.network.cut(from: "a", to: "b") } else { hosts.network.cut("a", "b") }
        b.post([1])
        hosts.sleep(milliseconds: 10_000)
        #expect(a.owner.received == (isOneWay ? [[1]] : []))
        #expect(a.owner.downs == 1 && b.owner.downs == 1 && a.mesh.peers.isEmpty && b.mesh.peers.isEmpty)
        hosts.network.healAll()
        #expect(hosts.run(atMost: 3000) { a.owner.ups == 2 && b.owner.ups == 2 })
    }

    @Test func `A killed process is down at once, and a host without power after the failure timeout`() throws {
        let (a, b) = try hosts.pair()
        b.process.kill()
        #expect(hosts.run(atMost: 500) { a.owner.downs == 1 })
        let restarted = try hosts.start("b")
        #expect(hosts.run(atMost: 2000) { a.owner.ups == 2 })
        restarted.process.powerOff()
        #expect(!hosts.run(atMost: 2000) { a.owner.downs == 2 })
        #expect(hosts.run(atMost: 2000) { a.owner.downs == 2 })
    }

    @Test func `A frozen process is declared down, and links again when it wakes`() throws {
        let (a, b) = try hosts.pair()
        b.isFrozen = true
        hosts.sleep(milliseconds: 8000)
        #expect(a.owner.downs == 1 && a.owner.ups == 1 && b.owner.downs == 0)
        b.isFrozen = false
        #expect(hosts.run(atMost: 2000) { a.owner.ups == 2 && b.owner.ups == 2 })
    }

    @Test func `A node whose port is closed links by dialing, and accepts no stream`() throws {
        hosts.network.setInboundClosed("b", true)
        let (a, b) = try hosts.pair()
        #expect(a.owner.ups == 1)
        b.mesh.acceptStreams(group: .store) { $0.close() }
        let isOpened = Mutex<Bool?>(nil)
        a.mesh.openStream(to: b.mesh.name, group: .store) { stream in isOpened.withLock { $0 = stream != nil } }
        hosts.sleep(milliseconds: 3000)
        #expect(isOpened.withLock { $0 } == false)
    }

    @Test func `A stop delivers what was posted, at the link's bandwidth, and says goodbye`() throws {
        let (a, b) = try hosts.pair()
        hosts.network.bytesPerMillisecond = 1000
        let start = hosts.now
        for _ in 0..<50 { a.post([UInt8](repeating: 7, count: 10_000)) }
        a.mesh.stop()
        #expect(b.owner.bytes == 500_000)
        #expect(hosts.now - start >= 500)
        #expect(hosts.run(atMost: 10) { b.owner.downs == 1 })
    }

    @Test func `A core of an older epoch is refused`() throws {
        let (a, b) = (try hosts.start("a") { $0.epoch = 2 }, try hosts.start("b") { $0.epoch = 1 })
        hosts.sleep(milliseconds: 2000)
        #expect(a.owner.ups == 0 && b.owner.ups == 0)
        #expect(b.mesh.linkStatuses.map(\.lastFailure) == [MeshRefusal.oldEpoch.explanation])
    }

    @Test func `The same seed gives the same run`() throws {
        func run(seed: UInt64) throws -> [RecordingOwner.Event] {
            let hosts = SimulatedHosts(seed: seed)
            let (a, b) = try hosts.pair()
            for round in 0..<20 {
                a.post([UInt8(round)])
                if round % 2 == 0 { hosts.network.cut("a", "b") } else { hosts.network.healAll() }
                hosts.sleep(milliseconds: Int64(hosts.random() % 5000))
            }
            return b.owner.events
        }
        #expect(try run(seed: 3) == run(seed: 3))
        #expect(try run(seed: 3) != run(seed: 4))
    }
}
