package import RuleEngine

internal import Buffers

/// What a rule's keys say of its state. Times are milliseconds.
package struct StateSettings: Sendable, Equatable {
    /// `silent` or `sustained`.
    package struct Alarm: Sendable, Equatable {
        package let isSilence: Bool
        /// A template over the row; nil for the event's client, or for ``DeviceKeys``.
        package let key: String?
        /// Unless the inputs have one.
        package let duration: Int64
        package let resolves: Bool
        /// `repeat`.
        package var reminderInterval: Int64?
        /// `clear_for`.
        package var clearDelay: Int64 = 0
        /// The table that has the keys.
        package var table: String?

        package init(isSilence: Bool, key: String?, duration: Int64, resolves: Bool) {
            self.isSilence = isSilence
            self.key = key
            self.duration = duration
            self.resolves = resolves
        }
    }

    /// A time to live that never ends: 200 years.
    package static let forever: Int64 = 200 * 365 * 86_400_000

    package var alarm: Alarm?
    /// If false, an alarm without a key is keyed by the client alone. It is not stored.
    package var allowsDeviceKeys = true
    package var grace: Int64 = 2000
    /// Nil for UTC.
    package var timeZone: NamedTimeZone?
    /// For how long after it has closed a window takes late inputs; nil for not at all.
    package var revisionPeriod: Int64?
    package var emitsEmpty = false
    /// Of one key's window, if they are stored one by one.
    package var maxValues = 100_000
    package var maxKeys = Int.max
    package var maxBytes = 64 << 20
    package var maxQueueBytes = 1 << 30
    package var ttl: Int64 = 7 * 86_400_000
    /// The same for the keys of analytic functions.
    package var analyticTTL: Int64 = 7 * 86_400_000
    /// Milliseconds after which a firing alarm or an `on_change` value expires. It is not stored, so nothing expires in a rule
    /// version that has ended.
    package var statusTTL = StateSettings.forever
    /// Whether messages are accepted without the rule while its inputs cannot be stored.
    package var skipsWhenUnavailable = false
    /// They apply to the results.
    package var filters = RowGateSettings()
    /// Whether an action needs a message's flags and properties.
    package var needsProperties = false
    /// Whether the condition of an action calls a function such as `qos()`.
    package var needsMessage = false
    /// The statement as it is written, if nodes may fill in different values.
    package var writtenSQL: String?

    package init() {}

    /// A total, a latest value or a window's input would be wrong after its key was forgotten.
    package static func defaultAnalyticTTL(of compiled: CompiledRule) -> Int64 {
        compiled.state?.analytic?.shape.isPlainLag == false || compiled.hasWindow ? forever : StateSettings().ttl
    }
}

extension StateSettings {
    /// Writes what an operator needs. The layout is stored; later versions may append to it.
    func append(to output: OutputBuffer) {
        output.append(optional: alarm) { alarm in
            output.append(flag: alarm.isSilence)
            output.append(text: alarm.key)
            output.append(littleEndian: alarm.duration)
            output.append(flag: alarm.resolves)
        }
        for number in [grace, ttl, Int64(maxKeys), Int64(maxBytes), Int64(maxQueueBytes)] {
            output.append(littleEndian: number)
        }
        output.append(littleEndian: filters.sample.bitPattern)
        output.append(filters.version.rawValue)
        output.append(optional: filters.onChange) { filter in
            output.append(list: filter.fields) { output.append(counted: $0) }
            output.append(text: filter.key)
            output.append(littleEndian: filter.maximumKeys)
        }
        output.append(optional: filters.suppress) { filter in
            output.append(text: filter.key)
            output.append(littleEndian: filter.window)
            output.append(littleEndian: filter.maximumKeys)
        }
        output.append(optional: filters.throttle) { filter in
            output.append(text: filter.key)
            output.append(littleEndian: filter.count)
            output.append(littleEndian: filter.per)
            output.append(littleEndian: filter.maximumKeys)
        }
        // The layout of release 0.3.0 ends here.
        for number in [analyticTTL, Int64(maxValues), revisionPeriod ?? 0, alarm?.reminderInterval ?? 0] {
            output.append(littleEndian: number)
        }
        output.append(text: timeZone?.name)
        output.append(text: alarm?.table)
        output.append(flag: emitsEmpty)
        output.append(list: filters.onChange?.deadbands ?? []) { band in
            output.append(littleEndian: band.amount.bitPattern)
            output.append(flag: band.isRelative)
        }
    }

    /// Nil if this machine does not know its version or its time zone.
    init?(_ input: inout StoredReader) {
        if input.flag() {
            alarm = Alarm(
                isSilence: input.flag(), key: input.optionalText(), duration: input.integer(), resolves: input.flag())
        }
        grace = input.integer()
        ttl = input.integer()
        maxKeys = input.integer()
        maxBytes = input.integer()
        maxQueueBytes = input.integer()
        filters.sample = Double(bitPattern: input.integer())
        guard let version = RuleVersion(rawValue: input.byte()) else { return nil }
        filters.version = version
        if input.flag() {
            filters.onChange = .init(fields: input.list { $0.text() }, key: input.optionalText())
            filters.onChange?.maximumKeys = input.integer()
        }
        if input.flag() {
            filters.suppress = .init(key: input.optionalText(), window: input.integer())
            filters.suppress?.maximumKeys = input.integer()
        }
        if input.flag() {
            filters.throttle = .init(key: input.optionalText(), count: input.integer(), per: input.integer())
            filters.throttle?.maximumKeys = input.integer()
        }
        analyticTTL = ttl
        guard !input.isAtEnd else { return }
        analyticTTL = input.integer()
        maxValues = input.integer()
        revisionPeriod = input.positive()
        let reminderInterval = input.positive()
        alarm?.reminderInterval = reminderInterval
        if let name = input.optionalText() {
            guard let zone = NamedTimeZone(name) else { return nil }
            timeZone = zone
        }
        let table = input.optionalText()
        alarm?.table = table
        emitsEmpty = input.flag()
        let deadbands = input.list { RowGateSettings.Deadband(Double(bitPattern: $0.integer()), isRelative: $0.flag()) }
        filters.onChange?.deadbands = deadbands
    }
}

extension OutputBuffer {
    fileprivate func append<Item>(optional item: Item?, _ body: (Item) -> Void) {
        append(flag: item != nil)
        if let item { body(item) }
    }

    func append(text: String?) { append(optional: text) { append(counted: $0) } }
}

extension StoredReader {
    mutating func optionalText() -> String? { flag() ? text() : nil }

    fileprivate mutating func positive() -> Int64? {
        let number: Int64 = integer()
        return number > 0 ? number : nil
    }
}
