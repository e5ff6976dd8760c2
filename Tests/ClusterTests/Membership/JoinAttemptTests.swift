import Testing

@testable import Membership

@Suite struct JoinAttemptTests {
    @Test(arguments: [false, true])
    func `only the cores of its cluster can make a node abandon its join`(isCore: Bool) {
        var attempt = JoinAttempt(name: "r", cores: 1)
        #expect(attempt.take(.failed(.letInElsewhere("r")), isCore: isCore) == .open)
        #expect(attempt.endRound() == (isCore ? .letInElsewhere("r") : nil))
    }
}
