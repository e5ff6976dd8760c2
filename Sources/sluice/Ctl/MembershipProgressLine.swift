import Control
import Dispatch
import Management

/// Shows on a terminal what the joins and leaves are waiting for, while a command waits for its answer.
final class MembershipProgressLine {
    private let stopping = DispatchSemaphore(value: 0)
    private let polling = DispatchGroup()

    init(_ client: ControlClient) {
        guard Terminal.isInteractive(2) else { return }
        DispatchQueue.global().async(group: polling) { [stopping] in
            let line = ProgressLine()
            defer { line.clear() }
            while stopping.wait(timeout: .now() + .milliseconds(300)) == .timedOut {
                // The command itself reports a node that does not answer.
                guard let change = try? client.run(ClusterOperations.changes, Empty()).first else { continue }
                line.show(change.text.escaped)
            }
        }
    }

    /// Clears the line.
    func stop() {
        stopping.signal()
        polling.wait()
    }
}
