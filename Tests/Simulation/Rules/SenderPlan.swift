import Buffers

/// How a history's webhooks use several senders. It has random numbers of its own, so that it changes no other draw.
final class SenderPlan {
    /// Otherwise the webhooks have `senders: auto`, which a history's few rows leave at one.
    let isDividing: Bool
    /// The episode before which a webhook is paused, if the history has such an episode.
    let pausedEpisode: Int?
    /// Of the ``Overload``'s webhooks, which are never edited.
    let bursts: RuleBook.Sending

    private var random: SplitMix64

    init(seed: UInt64) {
        var random = SplitMix64(seed: ~seed)
        let isDividing = random.next() % 3 != 0
        self.isDividing = isDividing
        // One draw is skipped, so that the recorded seeds keep their plans.
        if isDividing { _ = random.next() }
        pausedEpisode = isDividing ? Int(random.next() % 10) : nil
        bursts = isDividing ? Self.sending(using: &random) : RuleBook.Sending()
        self.random = random
    }

    /// For a new webhook, or a new version of one.
    func drawSending() -> RuleBook.Sending { isDividing ? Self.sending(using: &random) : RuleBook.Sending() }

    /// Sometimes gives one of the webhooks another number of senders.
    func editSenders(of webhooks: inout [RuleBook.Webhook]) {
        guard isDividing, random.next() % 3 == 0, let index = webhooks.indices.randomElement(using: &random) else {
            return
        }
        webhooks[index].sending.senders = Int.random(in: 1...4, using: &random)
    }

    private static func sending(using random: inout SplitMix64) -> RuleBook.Sending {
        RuleBook.Sending(senders: [2, 3, 3, 5, 7].randomElement(using: &random), isKeyed: random.next() % 4 != 0)
    }
}
