import Buffers
import Compression
import Testing

@Suite struct ZlibStreamTests {
    private static let framings: [ZlibStream.Framing] = [.raw, .zlib, .gzip]
    private let text = Array((0..<2000).map { "line \($0 * $0)\n" }.joined().utf8)

    @Test func `each framing has its header and checksum`() {
        let abc = Array("abc".utf8)
        let deflated: [UInt8] = [0x4B, 0x4C, 0x4A, 0x06, 0x00]
        let zlibHeader: [UInt8] = [0x78, 0x9C]
        let zlibTrailer: [UInt8] = [0x02, 0x4D, 0x01, 0x27]
        let gzipHeader: [UInt8] = [0x1F, 0x8B, 8, 0, 0, 0, 0, 0, 0, 3]
        let gzipTrailer: [UInt8] = [0xC2, 0x41, 0x24, 0x35, 3, 0, 0, 0]
        let zlib = zlibHeader + deflated + zlibTrailer
        let gzip = gzipHeader + deflated + gzipTrailer
        #expect(ZlibStream.compressed(abc, as: .raw) == deflated)
        #expect(ZlibStream.compressed(abc, as: .zlib) == zlib)
        #expect(ZlibStream.compressed(abc, as: .gzip) == gzip)
    }

    @Test(arguments: framings)
    func `only complete data within the limit is expanded`(framing: ZlibStream.Framing) throws {
        let packed = try #require(ZlibStream.compressed(text, as: framing))
        #expect(ZlibStream.expanded(packed, from: framing, limit: text.count) == text)
        #expect(ZlibStream.expanded(packed, from: framing, limit: text.count - 1) == nil)
        #expect(ZlibStream.expanded(packed.dropLast(), from: framing, limit: text.count) == nil)
        #expect(ZlibStream.expanded([], from: framing, limit: 1) == nil)
        let empty = try #require(ZlibStream.compressed([], as: framing))
        #expect(ZlibStream.expanded(empty, from: framing, limit: 1) == [])
    }

    @Test func `a reused stream forgets the previous input`() throws {
        let stream = try #require(ZlibStream(.compress, .gzip))
        let output = OutputBuffer()
        for input in [text, [], Array(text.prefix(100))] {
            input.withUnsafeBytes { stream.compress($0, into: output) }
            #expect(Array(output.bytes) == ZlibStream.compressed(input, as: .gzip))
        }
    }

    @Test(arguments: framings)
    func `a stream is compressed and expanded in small steps`(framing: ZlibStream.Framing) throws {
        let packed = try inSteps(text, .compress, framing)
        #expect(try inSteps(packed, .expand, framing) == text)
    }

    private func inSteps(
        _ input: [UInt8], _ direction: ZlibStream.Direction, _ framing: ZlibStream.Framing
    ) throws -> [UInt8] {
        let stream = try #require(ZlibStream(direction, framing))
        var rest = input[...]
        var chunk = [UInt8](repeating: 0, count: 7)
        var result: [UInt8] = []
        while true {
            let step = rest.prefix(11).withUnsafeBytes { part in
                chunk.withUnsafeMutableBytes { stream.process(part, into: $0, isLast: part.count == rest.count) }
            }
            try #require(step.errorCode == nil)
            rest = rest.dropFirst(step.read)
            result += chunk[..<step.written]
            if step.isFinished { return result }
        }
    }
}
