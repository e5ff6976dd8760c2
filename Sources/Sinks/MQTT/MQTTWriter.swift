import Dispatcher
import MQTTClient
import RowQueue
import Synchronization

/// Lends each transfer to a publisher on the MQTT clients' thread. Confined to the sink's thread.
final class MQTTWriter: ServerConnection {
    /// What the publisher tells the sink's thread.
    final class Mailbox: Sendable {
        fileprivate let ended = Mutex<(transfer: Transfer, error: ServerError?)?>(nil)
        fileprivate let signal: EventSignal
        let isConnected = Atomic(false)
        let progress = Atomic(0)
        /// See ``PublishWindow/lacksQoS2``.
        let lacksQoS2 = Atomic(false)
        /// Nil until the broker first fails to answer a ping.
        let stateSinceOutage = Mutex<QueueHealth.Connection?>(nil)
        /// That of its session.
        let client = Mutex<BackgroundClient?>(nil)

        fileprivate init() throws(SinkFailure) { signal = try EventSignal() }

        func end(_ transfer: Transfer, _ error: ServerError?) {
            ended.withLock { $0 = (transfer, error) }
            signal.signal()
        }
    }

    private let publisher: MQTTPublisher
    private let poller: SocketPoller
    private let mailbox: Mailbox

    init(_ poller: SocketPoller, makePublisher: (Mailbox) -> MQTTPublisher) throws(SinkFailure) {
        self.poller = poller
        mailbox = try Mailbox()
        publisher = makePublisher(mailbox)
    }

    var status: ConnectionStatus {
        let traffic = mailbox.client.withLock { $0?.traffic } ?? (sent: 0, blocking: 0)
        return ConnectionStatus(
            isConnected: mailbox.isConnected.load(ordering: .relaxed),
            // A source's message can be far larger than the transfer, which bounds what `sentBytes` counts for.
            progress: mailbox.progress.load(ordering: .relaxed) + traffic.blocking, sentBytes: traffic.sent,
            lastProblem: mailbox.lacksQoS2.load(ordering: .relaxed) ? MQTTErrors.qos2Advice : nil)
    }

    var idleState: QueueHealth.Connection? { publisher.idleState }

    func start(_ transfer: Transfer) {
        poller.watch(mailbox.signal.descriptor) { [mailbox] in
            mailbox.signal.clear()
            if let (transfer, error) = mailbox.ended.withLock({ $0.take() }) { transfer.end(error) }
        }
        publisher.client.execute { [publisher] in publisher.start(transfer) }
    }

    func confirmations(of transfer: Transfer) -> Transfer.Confirmations {
        publisher.client.wait { transfer.confirmations }
    }

    func interrupt() { publisher.client.execute { [publisher] in publisher.interrupt() } }

    func close() {
        poller.unwatch()
        publisher.client.wait { [publisher] in publisher.close() }
        mailbox.ended.withLock { $0 = nil }
    }
}
