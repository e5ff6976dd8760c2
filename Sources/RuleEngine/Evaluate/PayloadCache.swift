import Buffers

/// What has been read from the payload of the event under evaluation.
///
/// All rules of one event share it, so that the payload is scanned once. Its values lie in the context's arena: the
/// arena is reset between events, not between the rules of one event.
final class PayloadCache {
    private var isScanned = false
    private var isDecoded = false
    private var hasFailed = false
    /// Meaningless unless ``hasFailed``: to clear it would count owners for each event.
    private var failure = EvaluationError.memoryLimit
    private var whole = Value.undefined
    /// The paths that the rules of this event read, and their values once ``slot(_:_:)`` was called.
    private(set) var paths: PayloadPaths = .none
    private var serial = PayloadPaths.none.serial
    private var slots: UnsafeMutableBufferPointer<JSONSlot>
    /// Made when a payload is read: each compiled rule has a context that reads none.
    private lazy var shapes = PayloadShapes()
    /// What payloads looked like that these paths were read from.
    private var shape: UnsafeMutablePointer<PayloadShapes.Entry>?
    private var readers = PathReaders()

    init() { slots = .allocate(capacity: 16) }

    deinit { slots.deallocate() }

    /// Forgets the payload of the event before.
    @inline(__always)
    func begin(_ paths: PayloadPaths) {
        isScanned = false
        isDecoded = false
        hasFailed = false
        // Numbers: to compare the objects counts an owner.
        if serial != paths.serial { change(to: paths) }
    }

    private func change(to paths: PayloadPaths) {
        self.paths = paths
        serial = paths.serial
        shape = paths.slotCount > 0 ? shapes.entry(for: paths.serial) : nil
        guard paths.slotCount > slots.count else { return }
        slots.deallocate()
        slots = .allocate(capacity: paths.slotCount)
    }

    /// The value in the n-th slot of the paths.
    /// - Throws: what decoding the payload throws, again for each path.
    @inline(__always)
    func slot(_ index: Int, _ frame: EvaluationFrame) throws(EvaluationError) -> Value {
        if !isScanned { try scan(frame) }
        return try slots[index].value(in: frame.arena)
    }

    /// As ``slot(_:_:)``, for an array of whose elements only some members are read: the others may be missing.
    func elements(
        _ index: Int, wanted: UnsafeBufferPointer<Bytes>, _ frame: EvaluationFrame
    ) throws(EvaluationError) -> Value {
        try scan(frame)
        // Not kept: another rule may read other members.
        if let text = slots[index].slice { return try JSON.decode(text, wanted: wanted, in: frame.arena) }
        return try slots[index].value(in: frame.arena)
    }

    /// Reads all paths, unless that has been done.
    @inline(__always)
    func scan(_ frame: EvaluationFrame) throws(EvaluationError) {
        if !isScanned { try scanOnce(frame) }
    }

    @inline(never)
    private func scanOnce(_ frame: EvaluationFrame) throws(EvaluationError) {
        if hasFailed { throw failure }
        do throws(EvaluationError) {
            let payload = try frame.column(.payload)
            let arena = frame.arena
            if payload.kind != .string {
                try paths.read(payload, into: slots, in: arena)
            } else if arena.isTyped(payload.bytes) {
                try read(typed: payload.bytes, arena)
            } else if try !readQuickly(payload.bytes, arena) {
                try paths.pathSet.read(payload.bytes, into: slots, in: arena)
                shape?.pointee.note(payload.bytes, paths.pathSet, in: arena)
            }
            isScanned = true
        } catch {
            failure = error
            hasFailed = true
            throw error
        }
    }

    @inline(never)
    private func read(typed payload: Bytes, _ arena: Arena) throws(EvaluationError) {
        let last = readers.last(serial: serial, codec: arena.typedPayload.codecID)
        if let reader = last ?? arena.typedPayload.codec.flatMap({ readers.reader(of: paths, $0) }) {
            return try reader.read(payload, into: slots, in: arena)
        }
        try paths.read(try arena.decode(payload), into: slots, in: arena)
    }

    @inline(__always)
    private func readQuickly(_ payload: Bytes, _ arena: Arena) throws(EvaluationError) -> Bool {
        guard let shape else { return false }
        return try shape.pointee.read(payload, into: slots, in: arena)
    }

    /// The payload decoded: its value when it is text, itself when it is none, undefined when there is no payload.
    func root(_ frame: EvaluationFrame) throws(EvaluationError) -> Value {
        if isDecoded { return whole }
        if hasFailed { throw failure }
        do {
            let payload = try frame.column(.payload)
            whole = payload.kind == .string ? try frame.arena.decode(payload.bytes) : payload
            isDecoded = true
            return whole
        } catch {
            failure = error
            hasFailed = true
            throw error
        }
    }
}
