import Archive
import Control
import Foundation
import History
import Testing

/// Pages of a distinct query on a node whose first response takes longer than a page's time budget.
struct DistinctPageTests {
    /// Returns the first page, with a limit of 100, and the number of requests for it.
    /// - Parameter copies: how many archives record each event.
    /// - Parameter maxRows: how many rows the node finds within its own time budget.
    private func firstPage(copies: Int, maxRows: Int = .max) throws -> (rows: [String], requests: Int) {
        var query = ArchiveQuery()
        query.distinct = true
        query.limit = 100
        var (requests, listed) = (0, 0)
        let result = try query.answer(now: 0, resources: .init()) { request in
            if requests == 0 { Thread.sleep(forTimeInterval: 1.1) }
            requests += 1
            var page = ArchivePage()
            page.matches = try (listed..<listed + min(request.limit, maxRows)).map {
                try match(event: $0 / copies, archive: $0 % copies)
            }
            page.next = page.matches.last?.position
            listed += page.matches.count
            return ArchivePages([page])
        }
        #expect(result.cursor != nil)
        return (result.rows, requests)
    }

    private func match(event: Int, archive: Int) throws -> ArchivePage.Match {
        let position = #"{"time": \#(event), "node": "n", "archive": "\#(100 + archive)", "file": 0, "row": 0}"#
        let json = #"{"position": \#(position), "json": "\#(event)"}"#
        return try JSONDecoder().decode(ArchivePage.Match.self, from: Data(json.utf8))
    }

    @Test func skippedRepeatsDoNotShortenThePage() throws {
        #expect(try firstPage(copies: 10).rows == (0..<100).map(String.init))
    }

    @Test func aNodeThatRunsOutOfTimeEndsThePage() throws {
        let page = try firstPage(copies: 2, maxRows: 6)
        #expect(page.rows == ["0", "1", "2"])
        #expect(page.requests == 1)
    }

    @Test func theRequestsForALatePageAreBounded() throws {
        let page = try firstPage(copies: 100)
        #expect(page.rows == (0..<24).map(String.init))
        #expect(page.requests == 8)
    }
}
