import Buffers
import CKafka
import Dispatcher
import Glibc
import RowQueue
import Synchronization

/// A librdkafka producer, which has threads of its own. Confined to the sink's thread.
final class KafkaProducer {
    typealias Code = rd_kafka_resp_err_t

    enum Event {
        /// So many records of the request with that number have their outcome.
        case report(request: UInt32, records: Int, Code)
        case error(Code, String)
    }

    /// What the library knows of a topic.
    enum Lookup {
        /// Whether each partition has a leader.
        case partitions([Bool])
        case failed(Code)
        /// The descriptor becomes readable with the answer.
        case pending
    }

    /// The library's call for metadata blocks, but its partitioner sees a topic's partitions. So a lookup is a record that the
    /// partitioner refuses, and whose opaque value is this object.
    private final class PartitionQuery: Sendable {
        let hasLeader = Mutex<[Bool]>([])
    }

    /// The opaque value of all other records. It is odd, unlike an address.
    private struct RecordTag {
        let partition: Int32
        let request: UInt32

        var opaque: UnsafeMutableRawPointer? { .init(bitPattern: Int(request) << 32 | Int(partition) << 1 | 1) }

        init(partition: Int32, request: UInt32) {
            self.partition = partition
            self.request = request
        }

        init?(_ opaque: UnsafeMutableRawPointer?) {
            let bits = UInt(bitPattern: opaque)
            guard bits & 1 == 1 else { return nil }
            self.init(partition: Int32(UInt32(truncatingIfNeeded: bits) >> 1), request: UInt32(bits >> 32))
        }
    }

    private struct Topic {
        let handle: OpaquePointer
        let query = PartitionQuery()
        /// The last lookup, if it had to wait for a broker.
        var delayed: Lookup?
    }

    /// What is destroyed on another thread, since that waits for the library's threads.
    /// `@unchecked Sendable`: the producer gives it up.
    private struct Handles: @unchecked Sendable {
        let producer: OpaquePointer
        let queue: OpaquePointer
        var topics: [String: Topic] = [:]
        /// The library uses both until it is destroyed.
        let signal: EventSignal
        let connections: KafkaConnections
    }

    private static let deliveryIDHeader: StaticString = "sluice-delivery-id"

    let isIdempotent: Bool
    private var handles: Handles
    private let id = OutputBuffer(capacity: 32)

    init(_ settings: KafkaSettings, isIdempotent: Bool) throws(SinkFailure) {
        let properties = try settings.properties(isIdempotent: isIdempotent)
        let signal = try EventSignal()
        let connections = KafkaConnections(expectsAnswers: settings.expectsAnswers)
        let configuration = rd_kafka_conf_new()
        var text = [CChar](repeating: 0, count: 512)
        func failure() -> SinkFailure {
            rd_kafka_conf_destroy(configuration)
            return SinkFailure(Self.string(text))
        }
        for (name, value) in properties {
            guard rd_kafka_conf_set(configuration, name, value, &text, 512) == RD_KAFKA_CONF_OK else { throw failure() }
        }
        rd_kafka_conf_set_events(configuration, RD_KAFKA_EVENT_DR | RD_KAFKA_EVENT_ERROR)
        rd_kafka_conf_set_log_cb(configuration) { _, _, _, _ in }
        Self.setPartitioner(rd_kafka_conf_get_default_topic_conf(configuration))
        connections.attach(to: configuration)
        guard let producer = rd_kafka_new(RD_KAFKA_PRODUCER, configuration, &text, 512) else { throw failure() }
        self.isIdempotent = isIdempotent
        handles = Handles(
            producer: producer, queue: rd_kafka_queue_get_main(producer), signal: signal, connections: connections)
        withUnsafeBytes(of: UInt64(1)) {
            rd_kafka_queue_io_event_enable(handles.queue, signal.descriptor, $0.baseAddress, 8)
        }
        // An error may have been queued already.
        signal.signal()
    }

    deinit {
        rd_kafka_purge(
            handles.producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT | RD_KAFKA_PURGE_F_NON_BLOCKING)
        let destroy: @Sendable () -> Void = { [handles] in
            for topic in handles.topics.values { rd_kafka_topic_destroy(topic.handle) }
            rd_kafka_queue_destroy(handles.queue)
            rd_kafka_destroy(handles.producer)
            withExtendedLifetime(handles) {}
        }
        do { try NamedThread("kafka-close", orThrow: SinkFailure.noThread, destroy).detach() } catch { destroy() }
    }

    /// ``Handles`` owns the queries. The library fails a record whose partition is `count`.
    private static func setPartitioner(_ configuration: OpaquePointer?) {
        rd_kafka_topic_conf_set_partitioner_cb(configuration) { topic, _, _, count, _, opaque in
            if let tag = RecordTag(opaque) { return tag.partition }
            guard let opaque else { return count }
            let found = (0..<count).map { rd_kafka_topic_partition_available(topic, $0) != 0 }
            Unmanaged<PartitionQuery>.fromOpaque(opaque).takeUnretainedValue().hasLeader.withLock { $0 = found }
            return count
        }
    }

    private static func string(_ text: [CChar]) -> String {
        String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Readable when there are events.
    var descriptor: Int32 { handles.signal.descriptor }
    var connections: KafkaConnections { handles.connections }

    /// Whether a broker has answered.
    var hasMetadata: Bool {
        guard let cluster = rd_kafka_clusterid(handles.producer, 0) else { return false }
        rd_kafka_mem_free(handles.producer, cluster)
        return true
    }

    /// Why it takes no more records.
    var fatalError: String? {
        guard rd_kafka_fatal_error(handles.producer, nil, 0) != RD_KAFKA_RESP_ERR_NO_ERROR else { return nil }
        var text = [CChar](repeating: 0, count: 512)
        rd_kafka_fatal_error(handles.producer, &text, 512)
        return Self.string(text)
    }

    /// Fails the records that are not on their way to a broker. Their reports follow.
    func purgeUnsent() { rd_kafka_purge(handles.producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING) }

    func lookUp(_ name: String) -> Lookup {
        if handles.topics[name] == nil {
            handles.topics[name] = rd_kafka_topic_new(handles.producer, name, nil).map { Topic(handle: $0) }
        }
        guard let topic = handles.topics[name] else { return .failed(rd_kafka_last_error()) }
        if case .pending = topic.delayed { return .pending }
        handles.topics[name]?.delayed = nil
        if let delayed = topic.delayed { return delayed }
        let code = sluice_kafka_produce(
            handles.producer, topic.handle, nil, 0, nil, 0, 0, nil, Unmanaged.passUnretained(topic.query).toOpaque())
        guard code == RD_KAFKA_RESP_ERR_NO_ERROR else { return result(of: topic, code) }
        handles.topics[name]?.delayed = .pending
        return .pending
    }

    private func result(of topic: Topic, _ code: Code) -> Lookup {
        let found = topic.query.hasLeader.withLock { exchange(&$0, with: []) }
        return found.isEmpty ? .failed(code) : .partitions(found)
    }

    /// Runs `body`, and makes the records that it adds to one of these partitions a single request, which a broker stores or
    /// refuses as a whole. Otherwise the library may begin to send at any record, and goes on after a request has failed.
    ///
    /// It waits for the library's main thread, which does no I/O.
    func inOneRequestEach(_ partitions: [(topic: String, number: Int32)], _ body: () -> Void) {
        guard !partitions.isEmpty else { return body() }
        let list = rd_kafka_topic_partition_list_new(Int32(clamping: partitions.count))
        defer { rd_kafka_topic_partition_list_destroy(list) }
        for (topic, number) in partitions { rd_kafka_topic_partition_list_add(list, topic, number) }
        rd_kafka_pause_partitions(handles.producer, list)
        body()
        rd_kafka_resume_partitions(handles.producer, list)
        // This wakes the brokers' threads, which resuming does not.
        rd_kafka_flush(handles.producer, 0)
    }

    /// Copies rows until the library refuses one. Those before it get a report.
    func add(
        _ positions: ArraySlice<Int>, of rows: [RowFrame], topic: String, partition: Int32, request: UInt32
    ) -> (count: Int, refusal: Code?) {
        guard let handle = handles.topics[topic]?.handle else { return (0, RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC) }
        let opaque = RecordTag(partition: partition, request: request).opaque
        for (count, position) in positions.enumerated() {
            let code = produce(rows[position], handle, opaque)
            if code != RD_KAFKA_RESP_ERR_NO_ERROR { return (count, code) }
        }
        return (positions.count, nil)
    }

    private func produce(
        _ row: RowFrame, _ topic: OpaquePointer, _ opaque: UnsafeMutableRawPointer?
    ) -> Code {
        let record = KafkaRecord(row.headers)
        let headers = rd_kafka_headers_new(1)
        func add(_ name: Bytes, _ value: Bytes) {
            let text = name.baseAddress?.assumingMemoryBound(to: CChar.self)
            rd_kafka_header_add(headers, text, name.count, value.baseAddress, value.count)
        }
        record.forEachHeader(add)
        if let context = TraceContext(of: row) { record.forEachMissingHeader(of: context, add) }
        id.removeAll()
        row.id.append(to: id)
        add(Bytes(start: Self.deliveryIDHeader.utf8Start, count: Self.deliveryIDHeader.utf8CodeUnitCount), id.bytes)
        let code = sluice_kafka_produce(
            handles.producer, topic, record.key?.baseAddress, record.key?.count ?? 0, row.body.baseAddress,
            row.body.count, record.timestamp, headers, opaque)
        if code != RD_KAFKA_RESP_ERR_NO_ERROR { rd_kafka_headers_destroy(headers) }
        return code
    }

    func takeEvents(_ body: (Event) -> Void) {
        handles.signal.clear()
        while let event = rd_kafka_queue_poll(handles.queue, 0) {
            defer { rd_kafka_event_destroy(event) }
            if rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR {
                body(.error(rd_kafka_event_error(event), String(cString: rd_kafka_event_error_string(event))))
            } else if rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR {
                takeReports(event, body)
            }
        }
    }

    private func takeReports(_ event: OpaquePointer, _ body: (Event) -> Void) {
        var run = (request: UInt32(0), records: 0, code: RD_KAFKA_RESP_ERR_NO_ERROR)
        while let message = rd_kafka_event_message_next(event)?.pointee {
            guard let tag = RecordTag(message._private) else {
                let name = String(cString: rd_kafka_topic_name(message.rkt))
                if let topic = handles.topics[name] { handles.topics[name]?.delayed = result(of: topic, message.err) }
                continue
            }
            if run.request != tag.request || run.code != message.err {
                if run.records > 0 { body(.report(request: run.request, records: run.records, run.code)) }
                run = (tag.request, 0, message.err)
            }
            run.records += 1
        }
        if run.records > 0 { body(.report(request: run.request, records: run.records, run.code)) }
    }
}
