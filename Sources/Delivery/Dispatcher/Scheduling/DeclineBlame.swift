/// What follows from an attempt that ends as ``Verdict/Fault/declined``. [ADR-0037]
///
/// The rows are suspect if they are declined again although the destination has taken other rows meanwhile. That is no
/// evidence if it has taken rows that it had declined before, as a receiver does whose throttling ends. Even a suspect row
/// uses up no attempts.
struct DeclineBlame {
    /// A batch is declined so often, without evidence, before its first row is tried alone.
    private static let declinesBeforeTrial = 3
    private static let declinesOfPartBeforeTrial = 2
    /// The receiver could not recognise the parts of a batch that it has stored, so that one stays whole through most outages.
    private static let declinesOfStoredBeforeTrial = 20

    /// Its rows have not been declined before, so the failure says something about the destination.
    let isFirst: Bool
    /// It is a part of a batch, and was sent for the first time.
    let isNewPart: Bool
    /// The rows seem to be at fault, not the receiver.
    let isOwn: Bool
    /// So many of its rows are to be sent without the others. Without evidence it is one row, which is likely to succeed even
    /// if many are bad, and which leaves a throttled batch almost whole.
    private(set) var firstPart: Int?

    /// Adds the failure to the delivery's history.
    init(of delivery: Delivery, at destination: Destination, _ settings: WorkerSettings, _ now: Int64) {
        var history = delivery.history
        defer { delivery.history = history }
        let count = delivery.rows.count
        let since = history.declinedAt ?? (history.isPart ? destination.declines.lastAt : .max)
        let hasRecovered = destination.declines.recoveredAt >= since
        let hasEvidence = !hasRecovered && destination.lastSuccessStart >= since
        if hasRecovered { history.strikes = 0 }
        if hasEvidence { history.strikes += 1 }
        isFirst = history.declinedAt == nil && !history.isPart
        isNewPart = history.isPart && history.declines == 0
        isOwn = !isFirst && history.strikes > 0
        history.declines += 1
        // The other half of a batch runs at the same time.
        history.declinedAt = history.isPart && count > 1 ? delivery.batch.startedAt : now

        guard count > 1, settings.splitsFailingBatches, !hasRecovered else { return }
        let patience = history.isPart ? Self.declinesOfPartBeforeTrial : Self.declinesBeforeTrial
        if hasEvidence {
            firstPart = count / 2
        } else if history.declines >= (history.mayBeStored ? Self.declinesOfStoredBeforeTrial : patience) {
            firstPart = 1
        }
    }
}
