import ConfigSchema
import Dispatcher

/// Reads ``DeliveryFields``. A sink type calls the methods for the fields that it has.
extension WorkerSettings {
    /// All keys of an action that sends to a server: its queue is on disk and replicated unless they say otherwise.
    mutating func readDelivery(_ action: SinkConfiguration, _ environment: SinkEnvironment) {
        let buffer = action.values[DeliveryFields.replicableBuffer]
        replication = buffer[DeliveryFields.Buffer.replicate]
        setBuffer(mode: buffer[DeliveryFields.Buffer.mode], environment)
        keepsExpiredRows = environment.hasStore
        readResourceOptions(action.values)
        readScheduling(action.values, syntax: action.syntax)
        readBufferAndBatch(action.values)
    }

    /// Queues on disk unless `buffer.mode` says otherwise, and sets the default size.
    mutating func setBuffer(mode: String? = nil, _ environment: SinkEnvironment) {
        isStored = environment.hasStore && mode != "memory"
        maxBytes = isStored ? Self.unlimitedBytes : max(maxBytes, 2 * environment.largestRowBytes)
    }

    /// EMQX's `resource_opts`.
    mutating func readResourceOptions(_ values: ConfigValues) {
        typealias Fields = DeliveryFields.Resource
        let resource = values[DeliveryFields.resource]
        if let window = resource[Fields.inflightWindow] { inflightWindow = window }
        if let size = resource[Fields.maximumBufferBytes] { maxBytes = size.bytes }
        if let size = resource[Fields.batchSize] { batch.maxMessages = size }
        if let time = resource[Fields.batchTime] { batch.maxWait = time }
    }

    mutating func readBufferAndBatch(_ values: ConfigValues) {
        typealias Fields = DeliveryFields
        let (buffer, batches) = (values[Fields.memoryBuffer], values[Fields.batch])
        if let size = buffer[Fields.Buffer.maximumBytes] { maxBytes = size.bytes }
        if let age = buffer[Fields.Buffer.maximumAge] { maxAge = age.finite }
        onFull = buffer[Fields.Buffer.onFull]
        if let messages = batches[Fields.Batch.maximumMessages] { batch.maxMessages = messages }
        if let wait = batches[Fields.Batch.maximumWait] { batch.maxWait = wait }
        batch.maxBytes = batches[Fields.Batch.maximumBytes].bytes
        batch.format = batches[Fields.Batch.format]
    }

    /// `order`, `rate_limit`, `retry` and `circuit_breaker`.
    mutating func readScheduling(_ values: ConfigValues, syntax: TemplateSyntax) {
        order =
            switch values[DeliveryFields.order] {
            case .none: .none
            case .client: .client
            case .topic: .topic
            case .total: .total
            case .key: .key(syntax.compile(values[DeliveryFields.orderKey] ?? ""))
            }
        orderKey = values[DeliveryFields.orderKey] ?? ""
        rateLimit = values[DeliveryFields.rateLimit].finite
        breaker.failures = values[DeliveryFields.breaker][DeliveryFields.Breaker.failures]
        breaker.openFor = values[DeliveryFields.breaker][DeliveryFields.Breaker.openFor]
        typealias Fields = DeliveryFields.Retry
        let retries = values[DeliveryFields.retry]
        retry.initial = retries[Fields.initial]
        retry.max = retries[Fields.maximum]
        retry.multiplier = retries[Fields.multiplier]
        retry.jitter = retries[Fields.jitter]
        retry.maxAttempts = retries[Fields.maximumAttempts].finite
        retry.skipAfter = retries[Fields.skipAfter]
        retry.rowTimeout = retries[Fields.rowTimeout].finite
        retry.timesOutRetriedRows =
            retries.isSet(Fields.rowTimeout)
            || !retries.isSet(Fields.maximumAttempts) && !retries.isSet(Fields.onStatus)
        retry.respectsRetryAfter = retries[Fields.respectRetryAfter]
        retry.maxRetryAfter = retries[Fields.maximumRetryAfter]
    }
}
