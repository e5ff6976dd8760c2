import Buffers
import Testing

struct FNV1aTests {
    @Test func `the hash has the published values`() {
        #expect("".fnv1a == 0xCBF2_9CE4_8422_2325)
        #expect("foobar".fnv1a == 0x8594_4171_F739_67E8)
        #expect(FNV1a.hash("bar".utf8, from: "foo".fnv1a) == "foobar".fnv1a)
    }
}
