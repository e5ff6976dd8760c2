import Control
import Mesh

/// What an operator does that concerns all senders of a webhook. Each method needs a settled cluster, and blocks.
struct SenderProcedures {
    let world: World
    let admin: Operator

    private var members: [SimulatedNode] { world.nodes.filter(\.isMember) }

    /// Pauses a replicated webhook for as long as a node is drained, and resumes it on any node.
    func pauseDuringDrain() throws(Violation) {
        try world.wait(for: "the rules are on all members") {
            world.deployer.isIdle && members.allSatisfy { $0.rules?.generation == world.book.generation }
        }
        let book = world.book
        guard members.count(where: { $0.role == .core }) > 1, !members.contains(where: \.disk.hasDamage),
            let index = book.webhooks.firstIndex(where: \.isEnabled)
        else { return }
        let (id, receiver) = ("http:\(book.ruleName)~\(index + 1)", book.webhooks[index].receiver)
        world.rows.pausedReceiver = receiver
        try setPaused(true, id)
        world.rows.senders.pause = (receiver, world.now)
        admin.begin(.drain)
        try world.wait(for: "the drain ends") { admin.isIdle }
        world.rows.senders.pause = nil
        try setPaused(false, id)
        world.rows.pausedReceiver = nil
        world.reached.insert(.pausedWebhook)
    }

    private func setPaused(_ isPaused: Bool, _ id: String) throws(Violation) {
        try world.console.retry("\(id) is \(isPaused ? "paused" : "resumed")", else: .noProgress) {
            () throws(ControlError) in
            try world.console.change(SinkOperations.pause, .init(id: id, paused: isPaused))
        }
    }
}
