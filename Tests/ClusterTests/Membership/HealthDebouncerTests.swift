import Mesh
import Testing

@testable import Membership

@Suite struct HealthDebouncerTests {
    private var debouncer = HealthDebouncer(delayMilliseconds: ClusterTimeouts.standard.alarm)
    private let delay = ClusterTimeouts.standard.alarm

    @Test mutating func `each failure is reported once it has lasted, and its end at once`() {
        let one = ClusterHealth(downNodes: ["n2"])
        let two = ClusterHealth(downNodes: ["n2", "n3"], missingLeader: .majorityDown)
        let steps = [(one, 0), (two, 1), (two, delay), (two, delay + 1), (two, delay + 2), (one, delay + 3)]
        let reports = steps.map { debouncer.update($0, now: $1) }
        #expect(reports == [nil, nil, one, two, nil, one])
    }

    @Test mutating func `short failures do not add up`() {
        let failed = ClusterHealth(downNodes: ["n2"], missingLeader: .majorityDown)
        let steps = [(failed, 0), (failed, delay - 2), (ClusterHealth(), delay - 1), (failed, delay)]
        let reports = steps.compactMap { debouncer.update($0, now: $1) }
        #expect(reports.isEmpty)
    }
}
