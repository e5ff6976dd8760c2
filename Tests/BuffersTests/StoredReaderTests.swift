import Buffers
import Testing

@Suite struct StoredReaderTests {
    private let record = OutputBuffer.encode { output in
        output.append(littleEndian: UInt32(0x0102_0304))
        output.append(bigEndian: Int16(-2))
        output.append(counted: "é")
    }

    @Test func `fields are read in either byte order`() {
        #expect(record == [4, 3, 2, 1, 0xFF, 0xFE, 2, 0, 0, 0, 0xC3, 0xA9])
        let (little, big, text, wasComplete, isComplete) = record.withUnsafeBytes { bytes in
            var reader = StoredReader(bytes)
            let little = reader.integer(UInt32.self)
            let big = reader.bigEndian(Int16.self)
            let wasComplete = reader.isComplete
            return (little, big, reader.text(), wasComplete, reader.isComplete)
        }
        #expect(little == 0x0102_0304)
        #expect(big == -2)
        #expect(text == "é")
        #expect(!wasComplete)
        #expect(isComplete)
    }

    @Test(arguments: 0..<12)
    func `a truncated record fails`(count: Int) {
        let (text, hasFailed, isAtEnd, isComplete) = record.prefix(count).withUnsafeBytes { bytes in
            var reader = StoredReader(bytes)
            _ = reader.integer(UInt32.self)
            _ = reader.bigEndian(Int16.self)
            return (reader.text(), reader.hasFailed, reader.isAtEnd, reader.isComplete)
        }
        #expect(text.isEmpty)
        #expect(hasFailed)
        #expect(isAtEnd)
        #expect(!isComplete)
    }
}
