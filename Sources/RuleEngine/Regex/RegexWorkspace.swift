internal import Buffers
import CPCRE2
internal import Glibc

/// What matching needs beside the pattern: one for each ``EvaluationContext``, confined to its thread. After the first
/// use of a pattern a match allocates nothing.
final class RegexWorkspace {
    /// Backtracking steps of one match; beyond them it raises. Of a pattern whose steps are known to grow with the text alone, and of any other.
    private static let matchLimits: (known: UInt32, other: UInt32) = (10_000_000, 250_000)
    private static let heapLimit: UInt32 = 16 * 1024  // KiB
    /// Processor time that all matches of one call may take together.
    static let callNanoseconds = EvaluationLimits.nanoseconds

    /// What the matches of one call have left, in characters that are gone through or back.
    private struct Work {
        private var left = RegexWorkspace.callNanoseconds
        private var position = 0
        private var nextTick = RegexWorkspace.callNanoseconds
        private var tickDistance = 0
        private var clock: CallClock
        /// The place of the text around which the match has been for so many callouts, and for how many it may.
        private var place = 0
        private var stay = 0
        private var longestStay = 0
        /// A callout takes as long as so many characters.
        private static let callout = 12
        /// Bytes before and behind a place that belong to it.
        private static let near = 32

        init(_ clock: ProcessorClock) { self.clock = CallClock(clock) }

        mutating func beginMatch(at start: Int, of pattern: CompiledPattern) {
            (position, place, stay) = (start, start, 0)
            // Each part of the pattern may be tried at each byte. Far beyond that it is backtracking without end, as by `(a+)+$`.
            longestStay = 100_000 + 2 * Self.near * pattern.source.count
            // The clock alone sees what long parts take.
            tickDistance = pattern.hasLongParts ? 48 : 65_536
        }

        /// - Returns: whether the match may go on.
        mutating func step(to next: Int) -> Bool {
            left -= abs(next - position) + Self.callout
            position = next
            if abs(next - place) > Self.near { (place, stay) = (next, 0) } else { stay += 1 }
            if left < nextTick {
                nextTick = left - tickDistance
                do { try clock.tick() } catch { return false }
            }
            return left >= 0 && stay <= longestStay
        }
    }

    let clock: ProcessorClock
    private let work = UnsafeMutablePointer<Work>.allocate(capacity: 1)

    private var lately: [CompiledPattern?] = Array(repeating: nil, count: 16)
    private let context = pcre2_match_context_create_8(nil)
    private let stack = pcre2_jit_stack_create_8(32 * 1024, 512 * 1024, nil)
    private var matchData: OpaquePointer?
    private var groupRoom = -1
    private let emptySubject = UnsafeMutablePointer<UInt8>.allocate(capacity: 1)

    init(clock: ProcessorClock) {
        self.clock = clock
        pcre2_set_heap_limit_8(context, Self.heapLimit)
        work.initialize(to: Work(clock))
        let count: @convention(c) (UnsafeMutablePointer<pcre2_callout_block_8>?, UnsafeMutableRawPointer?) -> CInt = {
            guard let position = $0?.pointee.current_position, let work = $1?.assumingMemoryBound(to: Work.self) else {
                return 0
            }
            return work.pointee.step(to: position) ? 0 : PCRE2_ERROR_CALLOUT
        }
        pcre2_set_callout_8(context, count, work)
        if let stack { pcre2_jit_stack_assign_8(context, nil, UnsafeMutableRawPointer(stack)) }
    }

    deinit {
        pcre2_match_data_free_8(matchData)
        pcre2_jit_stack_free_8(stack)
        pcre2_match_context_free_8(context)
        emptySubject.deallocate()
        work.deallocate()
    }

    func pattern(_ source: Bytes, function: String) throws(EvaluationError) -> CompiledPattern {
        let hash = FNV1a.hash(source)
        let slot = Int((hash ^ hash >> 16) & 15)
        if let known = lately[slot], known.source.withUnsafeBytes({ compareBytes($0, source) == 0 }) { return known }
        let pattern = try PatternCache.pattern(source, function: function)
        lately[slot] = pattern
        return pattern
    }

    /// Searches from an offset within the subject; a call's first search begins at 0.
    ///
    /// - Returns: one more than the number of the last group that took part; nil when nothing matches.
    /// - Throws: ``EvaluationError/regexLimit``; ``EvaluationError/badArgument(function:reason:)`` for a subject that
    ///   is not UTF-8 where the pattern asks for it.
    func match(
        _ pattern: CompiledPattern, _ subject: Bytes, from start: Int = 0, options: UInt32 = 0, function: String
    ) throws(EvaluationError) -> Int? {
        if pattern.groupCount > groupRoom {
            pcre2_match_data_free_8(matchData)
            matchData = pcre2_match_data_create_8(UInt32(pattern.groupCount + 1), nil)
            groupRoom = matchData == nil ? -1 : pattern.groupCount
        }
        guard let matchData else { throw .memoryLimit }
        // Empty text may have no address.
        let base = subject.baseAddress ?? UnsafeRawPointer(emptySubject)
        if start == 0 { work.pointee = Work(clock) }
        func run(_ code: OpaquePointer, limit: UInt32) -> CInt {
            work.pointee.beginMatch(at: start, of: pattern)
            pcre2_set_match_limit_8(context, limit)
            return pcre2_match_8(
                code, base.assumingMemoryBound(to: UInt8.self), subject.count, start, options, matchData, context)
        }
        var result = PCRE2_ERROR_MATCHLIMIT
        // Most short texts are done with in a few steps, sooner than callouts would allow.
        if let limit = pattern.unobservedSteps(forLength: subject.count) { result = run(pattern.code, limit: limit) }
        if result == PCRE2_ERROR_MATCHLIMIT {
            let limit = pattern.isLinear ? Self.matchLimits.known : Self.matchLimits.other
            result = run(try pattern.code(forLength: subject.count), limit: limit)
        }
        if result > 0 { return Int(result) }
        switch result {
        case PCRE2_ERROR_NOMATCH: return nil
        case PCRE2_ERROR_MATCHLIMIT, PCRE2_ERROR_DEPTHLIMIT, PCRE2_ERROR_HEAPLIMIT, PCRE2_ERROR_JIT_STACKLIMIT,
            PCRE2_ERROR_RECURSELOOP, PCRE2_ERROR_CALLOUT:
            throw .regexLimit
        default: throw .badArgument(function: function, reason: "the subject cannot be matched (PCRE2 error \(result))")
        }
    }

    /// The bytes that a group of the last match covers; nil when it took no part.
    func group(_ number: Int, in subject: Bytes) -> Range<Int>? {
        guard number <= groupRoom, let offsets = pcre2_get_ovector_pointer_8(matchData) else { return nil }
        let start = offsets[number * 2]
        let end = offsets[number * 2 + 1]
        guard start >= 0, start <= end, end <= subject.count else { return nil }
        return start..<end
    }
}
