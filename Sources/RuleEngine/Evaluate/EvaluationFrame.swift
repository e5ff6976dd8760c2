import Buffers
import CBytes

/// Reads or computes one value.
typealias Evaluator = @Sendable (EvaluationFrame) throws(EvaluationError) -> Value
/// Decides a condition.
typealias Test = @Sendable (EvaluationFrame) throws(EvaluationError) -> Bool
/// Computes a field and stores it in its slot.
typealias FieldStep = @Sendable (EvaluationFrame) throws(EvaluationError) -> Void

/// The bounds of one evaluation; each raises when it is reached.
package enum EvaluationLimits {
    /// Function calls, elements of lists and ranges, and elements of FOREACH, all together.
    package static let steps = 100_000
    package static let rows = 10_000
    /// Text of all rows together, and of one text that a function or a template makes.
    package static let outputBytes = 8 * 1024 * 1024
    /// Processor time of the thread. It is looked at between steps, so that one step may exceed it.
    package static let nanoseconds = 50_000_000
    /// Between two looks at the clock. An ordinary evaluation takes fewer and never looks.
    static let stepsPerLook = 128
    /// What a call costs at least that may take long whatever its arguments are, in steps between looks.
    static let slowCall = 32
}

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
    private var stepsLeft = 0
    /// The clock is looked at when fewer steps are left.
    private var nextLook = 0
    /// When the evaluation has taken too long; `Int.max` until the clock is first read.
    private var deadline = Int.max
    private var clock: ProcessorClock
    private var outputLeft = 0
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
        outputLeft = EvaluationLimits.outputBytes
    }

    @inline(__always)
    func takeSteps(_ count: Int) throws(EvaluationError) {
        stepsLeft &-= count
        if stepsLeft < nextLook { try lookAtClock() }
    }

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
        guard stepsLeft >= 0 else { throw .stepLimit }
        nextLook = max(0, stepsLeft - EvaluationLimits.stepsPerLook)
        let now = clock.read()
        if deadline == .max { deadline = now + EvaluationLimits.nanoseconds }
        guard now < deadline else { throw .timeLimit }
        return deadline - now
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
        let size = withUnsafePointer(to: value) {
            $0.withMemoryRebound(to: sluice_value.self, capacity: 1) {
                sluice_text_size($0, EvaluationLimits.outputBytes, 0)
            }
        }
        guard size < sluice_too_deep else { throw .depthLimit }
        guard size <= EvaluationLimits.outputBytes else { throw .memoryLimit }
        hasten(size >> 6)
        try takeSteps(1)
    }

    /// Counts a row's text.
    @inline(__always)
    func takeOutput(of members: UnsafeMutableBufferPointer<Member>) throws(EvaluationError) {
        guard let first = UnsafeRawPointer(members.baseAddress) else { return }
        let size = sluice_text_size_of_members(
            first.assumingMemoryBound(to: sluice_member.self), members.count, outputLeft, 1)
        guard size < sluice_too_deep else { throw .depthLimit }
        outputLeft &-= size
        if outputLeft < 0 { throw .memoryLimit }
    }

    /// Calls a function, without counting an owner of the context.
    @inline(__always)
    func call(_ body: FunctionEntry.Body, _ arguments: Arguments) throws(EvaluationError) -> Value {
        try owner.unsafelyUnwrapped.borrow { (context) throws(EvaluationError) in try body(arguments, context) }
    }

    @inline(__always)
    func column(_ column: Column) throws(EvaluationError) -> Value {
        try event.value(of: column, in: owner.unsafelyUnwrapped)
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
