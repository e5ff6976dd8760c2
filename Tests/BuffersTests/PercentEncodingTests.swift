import Buffers
import Testing

@Suite struct PercentEncodingTests {
    @Test func `all but unreserved characters are escaped`() {
        #expect(PercentEncoding.encode("aZ9-._~ /+%é") == "aZ9-._~%20%2F%2B%25%C3%A9")
        let all = Array(UInt8.min ... .max)
        #expect(PercentEncoding.decodeLeniently(PercentEncoding.encode(bytes: all)) == all)
    }

    @Test func `an escape is decoded once, in either case`() {
        #expect(PercentEncoding.decode("%2541+%c3%A9".utf8) == "%41+é")
    }

    @Test(arguments: ["%", "a%4", "%4g", "%+1", "%%"])
    func `only the lenient decoder accepts an incomplete escape`(text: String) {
        #expect(PercentEncoding.decode(text.utf8) == nil)
        #expect(PercentEncoding.decodeLeniently(text.utf8) == Array(text.utf8))
    }

    @Test func `only the lenient decoder accepts bytes that are not UTF-8`() {
        #expect(PercentEncoding.decode("%FF".utf8) == nil)
        #expect(PercentEncoding.decodeLeniently("%%FF".utf8) == [0x25, 0xFF])
    }
}
