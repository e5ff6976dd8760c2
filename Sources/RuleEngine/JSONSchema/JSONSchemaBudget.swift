import Buffers

/// Bounds the work of one validation, and lends it memory.
struct JSONSchemaBudget {
    /// Per MiB of the message. A step applies one subschema to one value, or does as much.
    static let steps = 5_000_000
    /// Of subschemas that are applied within each other: four for each level that JSON may have.
    static let maxDepth = 4 * JSON.maximumDepth
    /// An ordinary message has fewer bytes that patterns match, and never reads the clock.
    private static let patternBytesPerReading = 512

    let arena: Arena
    private let regex: RegexWorkspace
    private var maxSteps: Int
    private(set) var spent = 0
    private var depth = 0
    private var patternBytes = 0
    private var clock: ProcessorClock?
    private var deadline = 0
    /// The unused end of a stack in the arena.
    private var free = UnsafeMutableBufferPointer<UInt64>(start: nil, count: 0)

    init(_ arena: Arena, _ regex: RegexWorkspace) {
        self.arena = arena
        self.regex = regex
        maxSteps = Self.steps * arena.scale
    }

    /// Grants the steps and the time again.
    mutating func renew() {
        maxSteps = spent + Self.steps * arena.scale
        clock = nil
    }

    @inline(__always)
    mutating func spend(_ steps: Int) throws(EvaluationError) {
        spent &+= steps
        if spent > maxSteps { throw Self.exceeded("\(Self.steps) steps per MiB") }
    }

    @inline(__always)
    mutating func descend() throws(EvaluationError) {
        depth &+= 1
        if depth > Self.maxDepth { throw Self.exceeded("\(Self.maxDepth) nested subschemas") }
        try spend(1)
    }

    @inline(__always)
    mutating func ascend() { depth &-= 1 }

    @inline(never)
    private static func exceeded(_ limit: String) -> EvaluationError {
        .decodePayload(PayloadFault("the check against the schema exceeds the limit of \(limit)"))
    }

    /// Whether a pattern is found in a text. Bytes that are not UTF-8 match no pattern.
    @inline(never)
    mutating func matches(_ pattern: JSONSchemaNode.Pattern, _ text: Bytes) throws(EvaluationError) -> Bool {
        try spend(4 + text.count / 16)
        patternBytes += 16 + text.count
        if patternBytes > Self.patternBytesPerReading { try checkClock() }
        do {
            return try regex.match(pattern.compiled.takeUnretainedValue(), text, function: "pattern") != nil
        } catch .badArgument {
            return false
        }
    }

    /// Each match is bounded by itself, and only the clock tells what many of them take.
    private mutating func checkClock() throws(EvaluationError) {
        patternBytes = 0
        var reading = clock ?? regex.clock
        let now = reading.read()
        if clock == nil { deadline = now + EvaluationLimits.nanoseconds * arena.scale }
        clock = reading
        if now > deadline { throw .timeLimit }
    }

    /// Zeroed memory, until it is given back.
    mutating func borrow(words count: Int) throws(EvaluationError) -> UnsafeMutableBufferPointer<UInt64> {
        try spend(1 + count / 8)
        if free.count < count { free = try arena.allocate(UInt64.self, count: max(32, 2 * count)) }
        let words = UnsafeMutableBufferPointer(rebasing: free[..<count])
        free = UnsafeMutableBufferPointer(rebasing: free[count...])
        words.initialize(repeating: 0)
        return words
    }

    /// - Parameter words: the latest that are still borrowed.
    mutating func giveBack(_ words: UnsafeMutableBufferPointer<UInt64>) {
        guard let start = words.baseAddress, start + words.count == free.baseAddress else { return }
        free = UnsafeMutableBufferPointer(start: start, count: words.count + free.count)
    }
}
