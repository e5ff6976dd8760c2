import Broker
import Testing

struct ActionKeyTests {
    private let current = [
        ActionKey(name: "r~1", inlineType: "http", destination: 7),
        ActionKey(name: "r~2", inlineType: "http", destination: 8),
    ]

    @Test func `a dead letter of version 0.4 finds the inline action that its node could not run`() {
        let stored = (1...2).map { ActionKey(name: "http:r~\($0)", inlineType: "", destination: 0) }
        #expect(ActionKey.index(of: 0, in: stored, among: current) == 0)
        #expect(ActionKey.index(of: 1, in: stored, among: current) == 1)
    }

    @Test func `an action with an unknown destination matches none of several others`() {
        let stored = [ActionKey(name: "http:r~1", inlineType: "", destination: 0)]
        #expect(ActionKey.index(of: 0, in: stored, among: current) == nil)
    }
}
