/// The batches that wait for a retry. Times are monotonic nanoseconds. Confined to the worker's thread.
final class RetryQueue {
    private(set) var waiting = DeliverySet()
    private(set) var waitingBytes = 0

    private let destinations: Destinations
    /// The batches that are due as soon as the receiver accepts a request.
    private var awaitingAcceptance: [ObjectIdentifier: Delivery] = [:]

    init(_ destinations: Destinations) { self.destinations = destinations }

    func add(_ delivery: Delivery, until time: Int64, isServerPaced: Bool = false, awaitsAcceptance: Bool = false) {
        delivery.retryAt = time
        delivery.isServerPaced = isServerPaced
        waiting.insert(delivery)
        waitingBytes += delivery.bytes
        destinations.change(delivery.destination).addRetry(delivery)
        if awaitsAcceptance { awaitingAcceptance[ObjectIdentifier(delivery)] = delivery }
    }

    func remove(_ delivery: Delivery) {
        waiting.remove(delivery)
        waitingBytes -= delivery.bytes
        destinations.change(delivery.destination).removeRetry(delivery)
        awaitingAcceptance[ObjectIdentifier(delivery)] = nil
    }

    func noteAcceptance(_ now: Int64) {
        guard !awaitingAcceptance.isEmpty else { return }
        for delivery in awaitingAcceptance.values.sorted(by: { $0.queuedAt < $1.queuedAt }) {
            remove(delivery)
            add(delivery, until: min(now, delivery.retryAt))
        }
    }

    func removeAll() { (waiting, waitingBytes, awaitingAcceptance) = (DeliverySet(), 0, [:]) }
}
