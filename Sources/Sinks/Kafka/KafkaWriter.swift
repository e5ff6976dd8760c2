import Buffers
import CKafka
import Dispatcher
import RowQueue

/// Produces a transfer's rows and waits for the report of each. Confined to the sink's thread.
final class KafkaWriter: ServerConnection {
    /// The library never forgets a topic, so a producer with more is replaced.
    private static let maxTopics = 4096
    private static let pollInterval = Duration.milliseconds(20)

    private let settings: KafkaSettings
    private let poller: SocketPoller
    private var producer: KafkaProducer?
    private var transfer: Transfer?
    private var unreported = 0
    private var failure: ServerError?
    private(set) var status = ConnectionStatus(isConnected: false, progress: 0)

    init(_ settings: KafkaSettings, _ poller: SocketPoller) {
        self.settings = settings
        self.poller = poller
    }

    func start(_ transfer: Transfer) {
        if producer?.topicCount ?? 0 > Self.maxTopics { close() }
        let producer: KafkaProducer
        do { producer = if let known = self.producer { known } else { try KafkaProducer(settings) } } catch {
            return transfer.end(ServerError(verdict: .paused(reason: error.reason)))
        }
        (self.producer, self.transfer, unreported, failure) = (producer, transfer, 0, nil)
        poller.watch(producer.descriptor) { [unowned self] in takeEvents() }
        guard !transfer.rows.isEmpty else { return }
        // Rows without a key follow their order key. Without an order, one partition takes those of a batch.
        let spread = UInt32.random(in: 0...UInt32.max)
        for (index, row) in transfer.rows.enumerated() where failure == nil {
            let code = producer.produce(
                row, number: index,
                spread: settings.isOrdered ? UInt32(truncatingIfNeeded: row.header.orderKey) : spread)
            if code == RD_KAFKA_RESP_ERR_NO_ERROR {
                unreported += 1
            } else {
                note(code, index, transfer, isLocal: true)
            }
        }
        if unreported == 0 { finish() }
    }

    func close() {
        poller.unwatch()
        (producer, transfer) = (nil, nil)
        (status.isConnected, status.lastProblem) = (false, nil)
    }

    func poll() -> Int64? {
        if let producer, producer.fatalError != nil {
            // The library's own purge misses records that were added meanwhile, or whose partition was changing its leader.
            producer.purgeUnsent()
            return Self.pollInterval.nanoseconds
        }
        if !status.isConnected, producer?.hasMetadata == true {
            status.isConnected = true
            status.progress += 1
        }
        guard status.isConnected else { return Self.pollInterval.nanoseconds }
        if transfer?.rows.isEmpty == true { transfer.take()?.end() }
        return nil
    }

    private func takeEvents() {
        var outage: ServerError?
        producer?.takeEvents { event in
            switch event {
            case .report(let row, let code):
                guard let transfer else { return }
                unreported -= 1
                status.progress += 1
                guard code == RD_KAFKA_RESP_ERR_NO_ERROR else { return note(code, row, transfer, isLocal: false) }
                transfer.confirm(row)
                (status.isConnected, status.lastProblem) = (true, nil)
            case .error(RD_KAFKA_RESP_ERR__AUTHENTICATION, let text):
                outage = ServerError(
                    verdict: .paused(reason: Self.short(text)), code: "Kafka authentication", message: text)
            case .error(RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN, let text):
                outage = outage ?? .noConnection(status.lastProblem ?? text)
            case .error(_, let text): status.lastProblem = Self.short(text)
            }
        }
        if let outage {
            let failed = transfer
            close()
            failed?.end(outage)
        } else if transfer?.rows.isEmpty == false, unreported == 0 {
            finish()
        }
    }

    /// - Parameter isLocal: the library has refused this row. A broker's error is for all rows of a request.
    private func note(_ code: KafkaProducer.Code, _ row: Int, _ transfer: Transfer, isLocal: Bool) {
        let name = "Kafka " + String(cString: rd_kafka_err2name(code)).drop { $0 == "_" }
        let text = String(cString: rd_kafka_err2str(code))
        func error(_ verdict: Verdict) -> ServerError { ServerError(verdict: verdict, code: name, message: text) }
        switch code {
        // After another row's error.
        case RD_KAFKA_RESP_ERR__PURGE_QUEUE, RD_KAFKA_RESP_ERR__PURGE_INFLIGHT, RD_KAFKA_RESP_ERR__FATAL: break
        case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE where isLocal:
            transfer.reject(row, error(.permanent(reason: "\(name): the record is larger than max_batch_bytes")))
        case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE, RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE,
            RD_KAFKA_RESP_ERR_INVALID_RECORD, RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP:
            failure = error(.permanent(reason: "\(name): \(text)"))
        case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART,
            RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION,
            RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
            let reason = "\(name): \(text), topic \(String(decoding: transfer.rows[row].target, as: UTF8.self))"
            if settings.hasOneTopic {
                failure = error(.paused(reason: reason))
                failure?.refusesOnlyTarget = true
            } else {
                transfer.reject(row, error(.obstructed(reason: reason)))
            }
        case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED, RD_KAFKA_RESP_ERR_INVALID_REQUIRED_ACKS,
            RD_KAFKA_RESP_ERR_UNSUPPORTED_COMPRESSION_TYPE:
            failure = error(.paused(reason: "\(name): \(text)"))
        default: failure = failure ?? error(.retryable(reason: "\(name): \(text)"))
        }
    }

    private func finish() {
        guard let transfer = transfer.take() else { return }
        guard transfer.isConfirmed.contains(false) else { return transfer.end() }
        let fatal = producer?.fatalError
        // After a topic's error, the library refuses its rows until its next metadata request.
        if fatal != nil || failure != nil { close() }
        let isExplained = failure != nil || !transfer.errors.isEmpty
        transfer.end(isExplained ? failure : ServerError(verdict: .retryable(reason: fatal ?? "the rows were purged")))
    }

    /// Without the timings and counts that the library appends.
    private static func short(_ text: String) -> String { text.replacing(/\ \(after \d+ms .*/, with: "") }
}
