import Buffers
import CKafka
import Dispatcher
import Glibc
import RowQueue

/// A librdkafka producer, which has threads of its own. Confined to the sink's thread.
final class KafkaProducer {
    typealias Code = rd_kafka_resp_err_t

    enum Event {
        /// The record with that number has its outcome.
        case report(Int, Code)
        case error(Code, String)
    }

    /// What is destroyed on another thread, since that waits for the library's threads.
    /// `@unchecked Sendable`: the producer gives it up.
    private struct Handles: @unchecked Sendable {
        let producer: OpaquePointer
        let queue: OpaquePointer
        var topics: [[UInt8]: OpaquePointer] = [:]
        /// The library writes to it until it is destroyed.
        let signal: EventSignal
    }

    private static let deliveryIDHeader: StaticString = "sluice-delivery-id"

    private var handles: Handles
    private var lastTopic: (name: [UInt8], handle: OpaquePointer)?
    private let id = OutputBuffer(capacity: 32)

    init(_ settings: KafkaSettings) throws(SinkFailure) {
        let signal = try EventSignal()
        let configuration = rd_kafka_conf_new()
        var text = [CChar](repeating: 0, count: 512)
        func failure() -> SinkFailure {
            rd_kafka_conf_destroy(configuration)
            return SinkFailure(String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))
        }
        for (name, value) in settings.properties {
            guard rd_kafka_conf_set(configuration, name, value, &text, 512) == RD_KAFKA_CONF_OK else { throw failure() }
        }
        rd_kafka_conf_set_events(configuration, RD_KAFKA_EVENT_DR | RD_KAFKA_EVENT_ERROR)
        rd_kafka_conf_set_log_cb(configuration) { _, _, _, _ in }
        if settings.dispatchesByKey { Self.partitionByKey(rd_kafka_conf_get_default_topic_conf(configuration)) }
        guard let producer = rd_kafka_new(RD_KAFKA_PRODUCER, configuration, &text, 512) else { throw failure() }
        handles = Handles(producer: producer, queue: rd_kafka_queue_get_main(producer), signal: signal)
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
            handles.topics.values.forEach(rd_kafka_topic_destroy)
            rd_kafka_queue_destroy(handles.queue)
            rd_kafka_destroy(handles.producer)
            withExtendedLifetime(handles.signal) {}
        }
        do { try NamedThread("kafka-close", orThrow: SinkFailure.noThread, destroy).detach() } catch { destroy() }
    }

    /// As Java clients do. A record without a key has its spread in the upper half of its opaque value.
    private static func partitionByKey(_ configuration: OpaquePointer?) {
        rd_kafka_topic_conf_set_partitioner_cb(configuration) { topic, key, length, count, _, opaque in
            guard length == 0 else { return rd_kafka_msg_partitioner_murmur2(topic, key, length, count, nil, nil) }
            return Int32((UInt(bitPattern: opaque) >> 32) % UInt(max(1, count)))
        }
    }

    /// Readable when there are events.
    var descriptor: Int32 { handles.signal.descriptor }
    var topicCount: Int { handles.topics.count }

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
        return String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Fails the records that are in no request yet. Their reports follow.
    func purgeUnsent() { rd_kafka_purge(handles.producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_NON_BLOCKING) }

    /// Copies the row. A report follows unless it returns an error.
    /// - Parameter spread: chooses the partition of a record without a key.
    func produce(_ row: RowFrame, number: Int, spread: UInt32) -> Code {
        guard let topic = topic(row.target) else { return rd_kafka_last_error() }
        let record = KafkaRecord(row.headers)
        let headers = rd_kafka_headers_new(1)
        func add(_ name: Bytes, _ value: Bytes) {
            let text = name.baseAddress?.assumingMemoryBound(to: CChar.self)
            rd_kafka_header_add(headers, text, name.count, value.baseAddress, value.count)
        }
        record.forEachHeader(add)
        id.removeAll()
        row.id.append(to: id)
        add(Bytes(start: Self.deliveryIDHeader.utf8Start, count: Self.deliveryIDHeader.utf8CodeUnitCount), id.bytes)
        let code = sluice_kafka_produce(
            handles.producer, topic, record.key?.baseAddress, record.key?.count ?? 0, row.body.baseAddress,
            row.body.count,
            record.timestamp, headers, UnsafeMutableRawPointer(bitPattern: UInt(spread) << 32 | UInt(number)))
        if code != RD_KAFKA_RESP_ERR_NO_ERROR { rd_kafka_headers_destroy(headers) }
        return code
    }

    private func topic(_ name: Bytes) -> OpaquePointer? {
        if let lastTopic, lastTopic.name.elementsEqual(name) { return lastTopic.handle }
        let key = Array(name)
        let handle =
            handles.topics[key] ?? rd_kafka_topic_new(handles.producer, String(decoding: name, as: UTF8.self), nil)
        handles.topics[key] = handle
        lastTopic = handle.map { (key, $0) }
        return handle
    }

    func takeEvents(_ body: (Event) -> Void) {
        handles.signal.clear()
        while let event = rd_kafka_queue_poll(handles.queue, 0) {
            defer { rd_kafka_event_destroy(event) }
            if rd_kafka_event_type(event) == RD_KAFKA_EVENT_ERROR {
                body(.error(rd_kafka_event_error(event), String(cString: rd_kafka_event_error_string(event))))
            }
            while rd_kafka_event_type(event) == RD_KAFKA_EVENT_DR, let message = rd_kafka_event_message_next(event) {
                body(.report(Int(UInt(bitPattern: message.pointee._private) & 0xFFFF_FFFF), message.pointee.err))
            }
        }
    }
}
