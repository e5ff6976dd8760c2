import Buffers
import Testing

@Suite struct Base64Tests {
    /// [RFC 4648 §10]
    @Test(arguments: [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foo", "Zm9v"), ("foobar", "Zm9vYmFy")])
    func `the standard's examples are written and read`(plain: String, encoded: String) {
        let bytes = Array(plain.utf8)
        #expect(Base64.encode(bytes) == encoded)
        #expect(Base64.decode(encoded.utf8) == bytes)
        #expect(Base64.decodeCanonical(encoded) == bytes)
    }

    @Test(arguments: 254...256)
    func `all bytes survive both alphabets`(count: Int) {
        let bytes = (0..<count).map { UInt8(255 - $0) }
        #expect(Base64.decode(Base64.encode(bytes).utf8) == bytes)
        #expect(Base64.decodeCanonical(Base64.encode(bytes)) == bytes)
        #expect(Base64.decodeURL(Base64.encodeURL(bytes)) == bytes)
    }

    @Test(arguments: [
        ("Zg==", true, true, false), ("Zg", false, true, true), ("Zg=", false, false, false),
        ("Zh==", true, false, false), ("Zh", false, false, false), ("Z g=\r\n=", true, false, false),
        ("+/8=", true, true, false), ("+/8A", true, true, false), ("-_8A", false, false, true),
        ("Z", false, false, false), ("Z===", false, false, false), ("Zg==Zg==", false, false, false),
    ])
    func `each decoder accepts its own forms`(text: String, isPadded: Bool, isCanonical: Bool, isURL: Bool) {
        #expect((Base64.decode(text.utf8) != nil) == isPadded)
        #expect((Base64.decodeCanonical(text) != nil) == isCanonical)
        #expect((Base64.decodeURL(text) != nil) == isURL)
    }
}
