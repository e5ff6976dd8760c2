import CBytes

/// Reads or computes one value.
typealias Evaluator = @Sendable (EvaluationFrame) throws(EvaluationError) -> Value
/// Decides a condition.
typealias Test = @Sendable (EvaluationFrame) throws(EvaluationError) -> Bool
/// Computes a field and stores it in its slot.
typealias FieldStep = @Sendable (EvaluationFrame) throws(EvaluationError) -> Void
/// Computes the result of a function from its arguments.
package typealias FunctionBody =
    @Sendable (UnsafeBufferPointer<Value>, EvaluationContext) throws(EvaluationError) -> Value

/// What the compiled closures work on: the event, the slots of aliases, the payload read so far.
///
/// One for each ``EvaluationContext``, used by one evaluation after the other.
package final class EvaluationFrame {
    /// The context that owns this frame; set before the first evaluation.
    var owner: Unmanaged<EvaluationContext>?
    let arena: Arena
    private var event: UnownedEvent
    /// Aliases, elements and fields by the number the compiler gave them; in the arena.
    var slots: UnsafeMutablePointer<Value>
    /// Of the steps for a small input; a large one may take it below zero.
    private var stepsLeft = 0
    /// The clock is looked at when fewer steps are left.
    private var nextLook = 0
    /// When the evaluation of a small input has taken too long; `Int.max` until the clock is first read.
    private var deadline = Int.max
    private var clock: ProcessorClock
    /// Of the first ``EvaluationLimits/inputBytes`` of the rows' text; negative beyond these.
    private var outputLeft = 0
    /// Set when an operation gives undefined because it cannot take a missing operand. Whoever reads it resets it first.
    var hasMissingOperand = false
    var unusable = UnusableValues()
    let payload = PayloadCache()
    /// Which of the payload's scanned paths is this rule's n-th.
    var pathMap: UnsafePointer<Int32>
    var starPlans: [Int: [StarPlan]] = [:]
    /// One of ``starPlans``, without counting owners.
    var lastStarPlan: Unmanaged<StarPlan>?

    /// Stands in between evaluations.
    private let noEvent: UnownedEvent
    private static let noColumns = NoEvent()
    private let empty = UnsafeMutablePointer<Value>.allocate(capacity: 1)
    private let emptyMap = UnsafeMutablePointer<Int32>.allocate(capacity: 1)

    init(_ arena: Arena, clock: ProcessorClock) {
        self.arena = arena
        self.clock = clock
        noEvent = UnownedEvent(Self.noColumns)
        event = noEvent
        slots = empty
        pathMap = UnsafePointer(emptyMap)
    }

    deinit {
        empty.deallocate()
        emptyMap.deallocate()
    }

    /// Makes this the frame of an evaluation with that many slots, all undefined.
    @inline(__always)
    func begin(_ event: any EventColumns, slotCount: Int) throws(EvaluationError) {
        self.event = UnownedEvent(event)
        beginCounting()
        guard slotCount > 0 else { return }
        slots = try arena.allocate(Value.self, count: slotCount).baseAddress.unsafelyUnwrapped
        slots.initialize(repeating: .undefined, count: slotCount)
    }

    /// The event's owner may let go of it from here on.
    @inline(__always)
    func end() {
        event = noEvent
    }

    @inline(__always)
    func beginCounting() {
        stepsLeft = EvaluationLimits.steps
        nextLook = EvaluationLimits.steps - EvaluationLimits.stepsPerLook
        deadline = .max
        outputLeft = EvaluationLimits.inputBytes
    }

    @inline(__always)
    func takeSteps(_ count: Int) throws(EvaluationError) {
        stepsLeft &-= count
        if stepsLeft < nextLook { try lookAtClock() }
    }

    /// A slot that holds a set of a condition's terms, as a bit mask.
    subscript(terms slot: Int) -> UInt64 {
        get { slots[slot].bits }
        set { slots[slot] = Value(kind: .integer, bits: newValue) }
    }

    var maxRows: Int { EvaluationLimits.rows * arena.scale }

    /// Brings the next look at the clock nearer, by as many steps.
    @inline(__always)
    func hasten(_ steps: Int) { nextLook &+= steps }

    /// As ``hasten(_:)``, for work on a value that may be large.
    @inline(__always)
    func hasten(for value: Value) {
        if value.count > 4096 { nextLook &+= Int(value.count >> 6) }
    }

    /// For work that another thread or process does meanwhile.
    ///
    /// - Returns: what is left of the processor's time, in nanoseconds; more than 0.
    /// - Throws: ``EvaluationError/timeLimit``.
    func timeLeft() throws(EvaluationError) -> Int { try lookAtClock() }

    /// Counts processor time that was not this thread's, in nanoseconds. Call it after ``timeLeft()``.
    func takeTime(_ nanoseconds: Int) { deadline &-= nanoseconds }

    @inline(never) @discardableResult
    private func lookAtClock() throws(EvaluationError) -> Int {
        let extraSteps = (arena.scale - 1) * EvaluationLimits.steps
        guard stepsLeft >= -extraSteps else { throw .stepLimit }
        nextLook = max(-extraSteps, stepsLeft - EvaluationLimits.stepsPerLook)
        let now = clock.read()
        if deadline == .max { deadline = now + EvaluationLimits.nanoseconds }
        let left = deadline + (arena.scale - 1) * EvaluationLimits.nanoseconds - now
        guard left > 0 else { throw .timeLimit }
        return left
    }

    /// Counts what an expression has made of other values: a list of itself, made again and again, takes little memory and is long all the
    /// same for whoever goes through it.
    /// - Throws: ``EvaluationError/depthLimit``, ``EvaluationError/memoryLimit``, ``EvaluationError/timeLimit``.
    @inline(__always)
    func take(_ value: Value) throws(EvaluationError) {
        if value.kind.rawValue >= Value.Kind.array.rawValue { try measure(value) }
    }

    @inline(never)
    private func measure(_ value: Value) throws(EvaluationError) {
        let size = size(of: value)
        guard size < sluice_too_deep else { throw .depthLimit }
        guard size <= arena.limit else { throw .memoryLimit }
        hasten(size >> 6)
        try takeSteps(1)
    }

    /// About the bytes of a value's text. Counting stops beyond `limit`, by default that of the arena.
    func size(of value: Value, limit: Int? = nil) -> Int {
        withUnsafePointer(to: value) {
            $0.withMemoryRebound(to: sluice_value.self, capacity: 1) { sluice_text_size($0, limit ?? arena.limit, 0) }
        }
    }

    /// Counts a row's text.
    @inline(__always)
    func takeOutput(of members: UnsafeMutableBufferPointer<Member>) throws(EvaluationError) {
        guard let first = UnsafeRawPointer(members.baseAddress)?.assumingMemoryBound(to: sluice_member.self) else {
            return
        }
        let size = sluice_text_size_of_members(first, members.count, max(0, outputLeft), 1)
        outputLeft &-= size <= outputLeft ? size : try largeOutput(first, count: members.count)
    }

    /// The size of a row beyond the first ``EvaluationLimits/inputBytes``. `*` copies columns without ``column(_:)``, so the
    /// size of the event is checked here.
    @inline(never)
    private func largeOutput(_ members: UnsafePointer<sluice_member>, count: Int) throws(EvaluationError) -> Int {
        if outputLeft >= 0 {
            let properties = size(of: try column(.pubProps), limit: EvaluationLimits.maxRowBytes)
            arena.admit(inputBytes: Int(try column(.payload).count) + min(properties, EvaluationLimits.maxRowBytes))
        }
        let room = arena.limit - (EvaluationLimits.inputBytes - outputLeft)
        let size = sluice_text_size_of_members(members, count, max(0, room), 1)
        guard size < sluice_too_deep else { throw .depthLimit }
        guard size <= room else { throw .memoryLimit }
        return size
    }

    /// Calls a function, without counting an owner of the context.
    @inline(__always)
    func call(_ body: FunctionBody, _ arguments: UnsafeBufferPointer<Value>) throws(EvaluationError) -> Value {
        try owner.unsafelyUnwrapped.borrow { (context) throws(EvaluationError) in try body(arguments, context) }
    }

    @inline(__always)
    func column(_ column: Column) throws(EvaluationError) -> Value {
        let value = try event.value(of: column, in: owner.unsafelyUnwrapped)
        if value.count > EvaluationLimits.inputBytes { arena.admit(inputBytes: Int(value.count)) }
        return value
    }

    /// The columns that `SELECT *` copies.
    var presentColumns: [Column] { event.present }

    /// Reads what `SELECT *` copies into the members of a row.
    @inline(__always)
    func read(
        _ places: UnsafeBufferPointer<ColumnPlace>, into members: UnsafeMutableBufferPointer<Member>
    ) throws(EvaluationError) {
        try event.read(places, into: members, in: owner.unsafelyUnwrapped)
    }
}

/// Has no columns.
private final class NoEvent: EventColumns, Sendable {
    func value(of column: Column, in context: EvaluationContext) -> Value { .undefined }
    var present: [Column] { [] }
}
