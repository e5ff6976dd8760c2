import Cryptography
import Testing

struct DERValueTests {
    @Test func `a constructed value has its items, and a primitive one its content`() throws {
        let value = try #require(DERValue([0x30, 0x07, 0x04, 0x01, 0xAB, 0xA3, 0x02, 0x82, 0x00]))
        #expect(value.content == nil)
        #expect(value.items.map(\.tag) == [.octetString, .contextSpecific(3)])
        #expect(value.items.first?.content == [0xAB])
        #expect(value.items.last?.encoded == [0xA3, 0x02, 0x82, 0x00])
    }

    private static let malformed: [[UInt8]] = [
        [], [0x04], [0x04, 0x02, 0x00], [0x04, 0x00, 0x00], [0x00, 0x00], [0x30, 0x01, 0x04],
        // An indefinite length, a length and a tag in a longer form than necessary, and a huge length.
        [0x30, 0x80, 0x00, 0x00], [0x04, 0x81, 0x01, 0x00], [0x1F, 0x04, 0x00],
        [0x04, 0x88, 0x7F, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF],
    ]

    @Test(arguments: malformed)
    func `bytes that are not exactly one DER value are refused`(bytes: [UInt8]) {
        #expect(DERValue(bytes[...]) == nil)
    }

    @Test func `values are nested at most 50 deep`() {
        func nested(_ depth: UInt8) -> [UInt8] { (0..<depth).reversed().flatMap { [0x30, $0 * 2] } }
        #expect(DERValue(nested(50)[...]) != nil)
        #expect(DERValue(nested(51)[...]) == nil)
    }

    @Test func `an object identifier is read only in its shortest form, and without overflow`() {
        func arcs(_ content: [UInt8]) -> [UInt64]? {
            let bytes = [0x06, UInt8(content.count)] + content
            return DERValue(bytes[...])?.objectIdentifier
        }
        #expect(arcs([0x2A, 0x86, 0x48, 0x00]) == [1, 2, 840, 0])
        #expect(arcs([]) == nil)
        #expect(arcs([0x2A, 0x86]) == nil)
        #expect(arcs([0x2A, 0x80, 0x01]) == nil)
        #expect(arcs([0x2A] + [UInt8](repeating: 0x81, count: 9) + [0x01]) == nil)
    }
}
