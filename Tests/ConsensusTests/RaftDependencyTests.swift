import CRaft
import RaftScripts
import Testing

@Suite("The linked Raft library") struct RaftDependencyTests {
    @Test func `The library is of the line that the guards were written for`() {
        #expect(craft_library_version() / 100 == 22)
    }

    @Test func `An entry of an older term is not committed by counting who has it [Raft §5.4.2, figure 8]`() {
        var text = [CChar](repeating: 0, count: 512)
        let result = raft_play_figure_8(&text, text.count)
        #expect(result == 0, "\(String(decoding: text.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self))")
    }

    @Test func `The faster checksum equals the library's at every length`() {
        let bytes = (0..<700).map { UInt8(truncatingIfNeeded: $0 * $0 * 31 + $0 / 7) }
        for (offset, crc) in [(0, 0), (1, 0xFFFF_FFFF), (7, 0x1234_5678)] as [(Int, UInt32)] {
            let wrong = (0...600).filter { !raft_checksums_agree(Array(bytes[offset...]), $0, crc) }
            #expect(wrong == [])
        }
    }

    /// The fixture's network takes 15 ms, and its heartbeats are 100 ms apart.
    @Test(arguments: [1000, 1030, 1060] as [UInt32])
    func `An idle follower gets a new entry without waiting for a heartbeat`(pause: UInt32) {
        #expect(raft_play_idle_follower(pause) == 15)
    }
}
