import Testing

@testable import AccessBackends

@Suite struct OverdueRequestsTests {
    private final class Request {}

    @Test(arguments: [(0, 15_000, 11_000), (9900, 15_000, 12_500), (9900, 12_000, nil)] as [(Int64, Int64, Int64?)])
    func `a request is repeated sooner after an idle time, and never after its deadline`(
        lastUse: Int64, deadline: Int64, time: Int64?
    ) {
        var overdue = OverdueRequests<Request>(timeout: 5000)
        overdue.add(Request(), lastUse: lastUse, deadline: deadline, now: 10_000)
        #expect(overdue.nextTime == time)
    }

    @Test func `only an unanswered request is repeated, and only once`() {
        var overdue = OverdueRequests<Request>(timeout: 5000)
        let (answered, silent) = (Request(), Request())
        for request in [answered, silent] { overdue.add(request, lastUse: 0, deadline: 15_000, now: 10_000) }
        overdue.remove(answered)
        let taken = [10_999, 11_000, 14_000].map { overdue.takeOverdue(now: $0) }
        #expect(taken[0] == nil && taken[1] === silent && taken[2] == nil)
    }
}
