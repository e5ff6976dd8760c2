import Dispatcher
import RowQueue
import Testing

@testable import Sinks

struct MissingParentsTests {
    private final class Server {
        let progress = ServerProgress()
        lazy var parents = MissingParents(progress, ServerProgress.Writer(origin: "db", action: "child"))

        func store(in origin: String, queuedAt: Int64, at now: Int64) {
            let writer = ServerProgress.Writer(origin: origin, action: "parent")
            progress.noteStored(by: writer, rowTime: queuedAt * 1000, now: now * .second)
        }

        /// Times are seconds.
        func waits(_ row: UInt64, queuedAt: Int64 = 0, at now: Int64) -> Bool {
            parents.waits(
                DeliveryID(high: 0, low: row), rowTime: queuedAt * 1000, wallTime: now * 1000, now: now * .second)
        }
    }

    private let server = Server()

    @Test func `a row waits from its first refusal, however old it is`() {
        #expect([3600, 3609, 3610].map { server.waits(1, at: $0) } == [true, true, false])
    }

    @Test func `a row waits while another action stores older rows in its database, within a bound`() {
        #expect(server.waits(1, at: 100))
        server.store(in: "db", queuedAt: 90, at: 108)
        #expect(server.waits(1, at: 115))
        server.store(in: "db", queuedAt: 101, at: 116)
        server.store(in: "other", queuedAt: 90, at: 116)
        #expect(server.waits(1, at: 117) && !server.waits(1, at: 118))

        #expect(server.waits(2, at: 1000))
        server.store(in: "db", queuedAt: 90, at: 1299)
        #expect(server.waits(2, at: 1299) && !server.waits(2, at: 1300))
    }

    @Test func `a backlog of rows without parents waits once`() {
        #expect(server.waits(1, at: 100) && !server.waits(1, at: 110))
        #expect(!server.waits(2, queuedAt: 99, at: 110) && !server.waits(3, queuedAt: 100, at: 119))
        #expect(server.waits(4, queuedAt: 101, at: 119))
    }

    @Test func `old rows wait again after a quiet time, or when waiting has helped`() {
        #expect(server.waits(1, at: 100) && !server.waits(1, at: 110))
        #expect(server.waits(2, at: 200) && server.waits(3, at: 205) && !server.waits(2, at: 210))
        server.parents.noteStored([DeliveryID(high: 0, low: 3)], oldest: 0, now: 211 * .second)
        #expect(server.waits(4, at: 211))
    }
}
