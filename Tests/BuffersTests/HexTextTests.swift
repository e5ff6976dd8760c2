import Buffers
import Testing

@Suite struct HexTextTests {
    @Test func `bytes are written in lower case and read in either case`() {
        let all = Array(UInt8.min ... .max)
        #expect(all.hexadecimal.hasPrefix("000102030405060708090a0b0c0d0e0f10"))
        #expect(HexText.decode(all.hexadecimal.utf8) == all)
        #expect(HexText.decode(all.hexadecimal.uppercased().utf8) == all)
        #expect(all.prefix(16).map(HexText.upperDigit) == Array("0123456789ABCDEF".utf8))
        #expect(all.filter { HexText.value(of: $0) != nil } == Array("0123456789ABCDEFabcdef".utf8))
    }

    @Test(arguments: ["a", "abc", "0g", "+1", "0 1 "])
    func `only pairs of digits are read`(text: String) {
        #expect(HexText.decode(text.utf8) == nil)
    }

    @Test(arguments: [0, 1, 0xFFFF_FFFF_FFFF_FFFF, 0x0123_4567_89AB_CDEF, 0xA0B1_C2D3_E4F5_9687] as [UInt64])
    func `a word is written in sixteen upper-case digits`(word: UInt64) {
        let text = withUnsafeTemporaryAllocation(byteCount: 16, alignment: 8) { memory in
            if let start = memory.baseAddress { HexText.store(word, at: start) }
            return String(decoding: memory, as: UTF8.self)
        }
        let digits = String(word, radix: 16, uppercase: true)
        #expect(text == String(repeating: "0", count: 16 - digits.count) + digits)
    }
}
