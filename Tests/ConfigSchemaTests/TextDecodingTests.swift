import ConfigSchema
import Testing

struct TextDecodingTests {
    typealias Encoding = TextDecoding.Encoding

    static let texts: [([UInt8], Encoding, String)] = [
        ([], .utf8, ""), ([], .gbk, ""), ([0xFF, 0xFE], .utf8, ""),
        ([0xC3, 0xA9], .utf8, "é"), ([0xE9], .windows1252, "é"), ([0x80], .windows1252, "€"),
        ([0x61], .windows1252, "a"),
        ([0xC4, 0xA3, 0xBE, 0xDF], .gbk, "模具"), ([0xD7, 0xA8, 0xD2, 0xB5], .gbk, "专业"),
        ([0x84, 0x31, 0x95, 0x33, 0xB1, 0xB1], .gb18030, "北"),
        ([0xB1, 0xB1], .gbk, "北"), ([0xA5, 0x5F], .big5, "北"),
        ([0xEF, 0xBB, 0xBF, 0xC3, 0xA9], .gbk, "é"), ([0xFF, 0xFE, 0x17, 0x53], .gbk, "北"),
        ([0xFE, 0xFF, 0xD8, 0x3D, 0xDE, 0x00], .utf8, "😀"),
    ]

    @Test(arguments: texts)
    func `a byte order mark decides, and otherwise the declared encoding`(
        file: [UInt8], declared: Encoding, text: String
    ) throws {
        #expect(try TextDecoding.utf8(file, declared: declared) == Array(text.utf8))
    }

    static let failures: [([UInt8], Encoding, String)] = [
        ([0x61, 0x0D, 0x0A, 0xC3, 0xA9, 0xE9], .utf8, "2:2 is not UTF-8 text"),
        ([0xEF, 0xBB, 0xBF, 0x61, 0x0D, 0xEF, 0xBF], .gbk, "2:1 is not UTF-8 text"),
        ([0x0A, 0xB1, 0xB1, 0xFF], .gbk, "2:2 is not gbk text"),
        ([0xFF, 0xFE, 0x0A, 0x00, 0x3D, 0xD8], .utf8, "2:1 is not UTF-16 text"),
        ([0xFF, 0xFE, 0x61, 0x00, 0x62], .utf8, "1:2 is not UTF-16 text"),
        ([0x61, 0x00, 0x62, 0x00], .utf8, "1:2 contains a NUL"),
        ([0x00, 0x61], .windows1252, "1:1 contains a NUL"),
        ([0x17, 0xD3, 0x0A, 0x00], .utf8, "2:1 contains a NUL"),
        ([0xFF, 0xFE, 0x00, 0x00, 0x61, 0x00, 0x00, 0x00], .utf8, "1:1 is UTF-32"),
        ([0x00, 0x00, 0xFE, 0xFF, 0x00, 0x00, 0x00, 0x61], .utf8, "1:1 is UTF-32"),
        (Array("id\na,北京".utf8), .gbk, "2:3 looks like UTF-8"), (Array("北".utf8), .big5, "1:1 looks like UTF-8"),
        (Array("é".utf8), .windows1252, "1:1 looks like UTF-8"),
        ([0x50, 0x4B, 0x03, 0x04], .gbk, "1:1 begins a spreadsheet workbook"),
    ]

    @Test(arguments: failures)
    func `bytes that are not text are refused with their place and cause`(
        file: [UInt8], declared: Encoding, expected: String
    ) throws {
        let failure = try #require(throws: TextDecoding.Failure.self) {
            try TextDecoding.utf8(file, declared: declared)
        }
        #expect("\(failure.position) \(failure.cause)".hasPrefix(expected))
    }

    @Test(arguments: [("id\n", true), ("id\n北京\n", false)])
    func `an encoding is suggested unless earlier lines are UTF-8`(start: String, isSuggested: Bool) throws {
        let failure = try #require(throws: TextDecoding.Failure.self) {
            try TextDecoding.utf8(Array(start.utf8) + [0xB1, 0xB1])
        }
        #expect(failure.mayNeedEncoding == isSuggested)
    }
}
