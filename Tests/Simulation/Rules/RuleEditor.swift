import Broker
import Dispatcher
import RowQueue

/// What an operator does to the rules and their rows.
final class RuleEditor {
    enum Edit: CaseIterable { case insert, swap, rename, change, disable, remove, rollBack, regroup, delay }

    private unowned let world: World
    private var history: [RuleBook] = []

    init(in world: World) {
        self.world = world
        var book = RuleBook()
        book.policy = world.chance(oneIn: 2) ? "always" : "auto"
        book.fullPolicy = world.limits.fullPolicy
        book.hasBudgetRules = world.limits.diskBudget != nil
        book.burstSending = world.senderPlan.bursts
        book.state = StateRules(drawnIn: world)
        book.webhooks = [webhook(for: 0), webhook(for: 1)]
        commit(book)
    }

    private var book: RuleBook { world.book }

    private func webhook(for receiver: Int) -> RuleBook.Webhook {
        RuleBook.Webhook(
            receiver: receiver, movesURL: world.chance(oneIn: 2), isNamed: world.chance(oneIn: 3),
            isBatched: world.chance(oneIn: 2), sending: world.senderPlan.drawSending())
    }

    private func commit(_ edited: RuleBook) {
        let earlier = book
        var next = edited
        next.generation = book.generation + 1
        history.append(next)
        world.deployer.submit(next)
        world.rows.rulesChanged()
        world.state.rulesChanged(from: earlier)
    }

    func perform(_ edit: Edit) {
        guard world.deployer.isIdle else { return }
        var book = book
        let index = world.pick(Array(book.webhooks.indices))
        switch (edit, index) {
        case (.insert, _):
            guard
                let receiver = world.pick(
                    (0..<RuleBook.receivers).filter { free in !book.webhooks.contains { $0.receiver == free } })
            else { return }
            book.webhooks.insert(webhook(for: receiver), at: world.draw(0...book.webhooks.count))
        case (.swap, _): book.webhooks.reverse()
        case (.rename, _): book.ruleName = "rule\(book.generation)"
        case (.change, let index?):
            book.webhooks[index].version += 1
            book.webhooks[index].isBatched = world.chance(oneIn: 2)
            book.webhooks[index].sending = world.senderPlan.drawSending()
        case (.disable, let index?): book.webhooks[index].isEnabled.toggle()
        case (.remove, let index?): book.webhooks.remove(at: index)
        case (.regroup, _): book.state.windowVariant = (book.state.windowVariant + world.draw(1...2)) % 3
        case (.delay, _): book.state.grace = world.draw(0...4000)
        case (.rollBack, _): book = history.dropLast().last ?? book
        default: return
        }
        if edit != .rollBack, !world.chance(oneIn: 3) { book.state.editKeyedRule(in: world) }
        if edit != .rollBack, edit != .change { world.senderPlan.editSenders(of: &book.webhooks) }
        if world.senderPlan.isDividing { world.trace("operator", "\(book.webhooks.map(\.sending))") }
        if book.state != self.book.state { world.trace("operator", "\(book.state)") }
        world.trace(
            "operator",
            "\(edit): \(book.ruleName) \(book.webhooks.map { "\($0.receiver)v\($0.version)\($0.isEnabled ? "" : " off")" })"
        )
        commit(book)
    }

    func enableAll() {
        var book = book
        for index in book.webhooks.indices { book.webhooks[index].isEnabled = true }
        book.state.alarm?.presence = .enabled
        if book != self.book { commit(book) }
    }

    /// `dlq replay` on each node. A removed action's rows go `--to` the one that has their receiver. Blocks.
    func replay() {
        world.trace("operator", "replay")
        for node in world.nodes where node.isMember && node.isRunning && node.rules?.generation == book.generation {
            node.perform { [self] _ in replay(on: node) }
        }
    }

    private func replay(on node: SimulatedNode) {
        guard let runtime = node.rules?.active.runtime else { return }
        let letters = world.rows.noteDeadLetters(on: node)
        for (letter, row) in letters.prefix(20) where letter.isOrphan {
            guard let index = book.webhooks.firstIndex(where: { $0.receiver == row.receiver }),
                node.rules?.generation == book.generation
            else { continue }
            var filter = DeadLetterFilter()
            filter.id = "\(letter.number)"
            replay(filter, to: "http:\(book.ruleName)~\(index + 1)", on: runtime)
        }
        _ = world.rows.noteDeadLetters(on: node)
        var filter = DeadLetterFilter()
        filter.until = world.runtime.read().wall - 1
        replay(filter, to: nil, on: runtime)
    }

    private func replay(_ filter: DeadLetterFilter, to target: String?, on runtime: SinkRuntime) {
        do { _ = try runtime.replay(filter, to: target) } catch {
            world.trace("operator", "cannot replay: \(error.reason)")
        }
    }
}
