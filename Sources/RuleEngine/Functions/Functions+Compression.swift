internal import Buffers
internal import CZlib

// Deflate with the three kinds of framing. [EMQX rule-sql: compression]
extension FunctionTable {
    static let compression: [FunctionEntry] = [
        compressing("zip", .raw, "Compresses with raw deflate, without a header.", "unzip(zip('abc'))"),
        expanding("unzip", .raw, "Decompresses raw deflate data.", "unzip(base64_decode('S0xKBgA='))"),
        compressing("gzip", .gzip, "Compresses in gzip format.", "gunzip(gzip('abc'))"),
        expanding("gunzip", .gzip, "Decompresses gzip data.", "gunzip(gzip('abc'))"),
        compressing("zip_compress", .zlib, "Compresses in zlib format.", "zip_uncompress(zip_compress('abc'))"),
        expanding(
            "zip_uncompress", .zlib, "Decompresses zlib data.",
            "zip_uncompress(base64_decode('eJxLTEoGAAJNASc='))"
        ),
    ]

    private static func compressing(
        _ name: String, _ framing: Deflate.Framing, _ doc: String, _ example: String
    ) -> FunctionEntry {
        FunctionEntry(
            name, .compression, [.init("s", .string)], returns: .string, doc: doc,
            examples: [.init(example, "'abc'"), .init("\(name)(1)", nil)],
            body: { arguments, context throws(EvaluationError) in
                // Not the arena's scratch, which would keep the room of the largest result.
                let output = OutputBuffer(capacity: 1024)
                try Deflate.compress(
                    try arguments.text(0, of: name), framing, to: output, context.frame, function: name)
                return try context.arena.string(copying: output.bytes)
            })
    }

    private static func expanding(
        _ name: String, _ framing: Deflate.Framing, _ doc: String, _ example: String
    ) -> FunctionEntry {
        FunctionEntry(
            name, .compression, [.init("s", .string)], returns: .string,
            doc: "\(doc) Invalid data or a result above the limit for text raises an error.",
            examples: [.init(example, "'abc'"), .init("\(name)('garbage')", nil)],
            body: { arguments, context throws(EvaluationError) in
                // Not the arena's scratch, which would keep the room of the largest result.
                let output = OutputBuffer(capacity: 1024)
                try Deflate.expand(try arguments.text(0, of: name), framing, to: output, context.frame, function: name)
                return try context.arena.string(copying: output.bytes)
            })
    }
}

/// zlib's streams over whole strings. [RFC 1950] [RFC 1951] [RFC 1952]
private enum Deflate {
    enum Framing: Int32, Sendable {
        // zlib's `windowBits`.
        case raw = -15
        case zlib = 15
        case gzip = 31
    }

    private static let step = 16 * 1024
    /// What zlib gets at once: some milliseconds of work, after which the clock is looked at.
    private static let inputStep = 128 * 1024

    static func compress(
        _ bytes: Bytes, _ framing: Framing, to output: OutputBuffer, _ frame: EvaluationFrame,
        function: String
    ) throws(EvaluationError) {
        let stream = newStream()
        defer { stream.deallocate() }
        guard sluice_deflate_init(stream, Z_DEFAULT_COMPRESSION, framing.rawValue) == Z_OK else { throw .memoryLimit }
        defer { deflateEnd(stream) }
        _ = try run(stream, over: bytes, to: output, frame, function) { deflate($0, $1 ? Z_FINISH : Z_NO_FLUSH) }
    }

    /// Bytes behind the end of the stream raise, too.
    static func expand(
        _ bytes: Bytes, _ framing: Framing, to output: OutputBuffer, _ frame: EvaluationFrame,
        function: String
    ) throws(EvaluationError) {
        let stream = newStream()
        defer { stream.deallocate() }
        guard sluice_inflate_init(stream, framing.rawValue) == Z_OK else { throw .memoryLimit }
        defer { inflateEnd(stream) }
        guard try run(stream, over: bytes, to: output, frame, function, { stream, _ in inflate(stream, Z_NO_FLUSH) })
        else {
            throw .badArgument(function: function, reason: "bytes follow the end of the compressed data")
        }
    }

    /// In memory of its own, because zlib keeps the address.
    private static func newStream() -> UnsafeMutablePointer<z_stream> {
        let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
        stream.initialize(to: z_stream())
        return stream
    }

    /// Calls zlib until the stream ends.
    /// - Parameter advance: is told whether the stream has all of the bytes.
    /// - Returns: whether all of them were used.
    private static func run(
        _ stream: UnsafeMutablePointer<z_stream>, over bytes: Bytes, to output: OutputBuffer, _ frame: EvaluationFrame,
        _ function: String, _ advance: (UnsafeMutablePointer<z_stream>, _ isLast: Bool) -> Int32
    ) throws(EvaluationError) -> Bool {
        // zlib reads through this pointer and does not write.
        stream.pointee.next_in = UnsafeMutablePointer(
            mutating: bytes.baseAddress?.assumingMemoryBound(to: UInt8.self))
        let limit = frame.arena.limit
        var given = 0
        while true {
            if stream.pointee.avail_in == 0, given < bytes.count {
                if given > 0 { _ = try frame.timeLeft() }
                let more = min(inputStep, bytes.count - given)
                stream.pointee.avail_in = UInt32(more)
                given += more
            }
            // A byte more than the limit, since zlib may need room to say that the stream has ended.
            let room = min(step, limit + 1 - output.count)
            output.reserve(room)
            stream.pointee.next_out = output.writePointer.assumingMemoryBound(to: UInt8.self)
            stream.pointee.avail_out = UInt32(room)
            let before = stream.pointee.avail_in
            let result = advance(stream, given == bytes.count)
            let written = room - Int(stream.pointee.avail_out)
            output.advance(written)
            guard output.count <= limit else { throw .memoryLimit }
            if result == Z_STREAM_END { return stream.pointee.avail_in == 0 && given == bytes.count }
            // No progress although there was room: the data ends in the middle.
            let goesOn = written > 0 || stream.pointee.avail_in < before || given < bytes.count
            guard result == Z_OK || result == Z_BUF_ERROR, goesOn else {
                throw .badArgument(function: function, reason: "the compressed data is invalid or truncated")
            }
        }
    }
}
