/// What the steps of a scenario share.
extension World {
    /// - Parameter label: the part of its name after `@`.
    func node(labelled label: String) throws(Violation) -> SimulatedNode {
        guard let node = node(named: "sluice@\(label)") else { throw scriptError("no node \(label)") }
        return node
    }

    func number(_ word: String) throws(Violation) -> Int {
        guard let number = UInt32(word) else { throw scriptError("\(word) is not a number from 0 to \(UInt32.max)") }
        return Int(number)
    }

    func scriptError(_ detail: String) -> Violation { Violation(check: .setup, time: now, detail: detail) }

    func unmet(_ detail: String) -> Violation { Violation(check: .scenario, time: now, detail: detail) }

    func expect(_ found: [String], _ expected: [String]) throws(Violation) {
        if found.sorted() != expected.sorted() { throw unmet("expected \(expected), found \(found.sorted())") }
    }

    /// Repeats `attempt` while it throws ``unmet(_:)``. Blocks.
    func repeatUntilMet(within milliseconds: Int64, _ attempt: () throws(Violation) -> Void) throws(Violation) {
        let deadline = now + milliseconds
        while true {
            do { return try attempt() } catch {
                guard error.check == .scenario, now < deadline else { throw error }
            }
            try run(for: 100)
        }
    }
}
