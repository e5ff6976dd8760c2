/// The commands that share one entry of the log, which is how they are committed as a group.
///
/// Little-endian: u8 format (1) · 3 zero bytes · u32 count · then for each: u32 length · bytes · zeros up to a multiple of 8.
enum EntryBatch {
    static let header = 8
    private static let format: UInt32 = 1

    /// What a command adds to an entry.
    static func size(ofCommand bytes: Int) -> Int { 4 + bytes }

    /// libraft's encoding needs a multiple of 8.
    private static func padded(_ size: Int) -> Int { (size + 7) & ~7 }

    static func encode(_ commands: some Collection<[UInt8]>) -> [UInt8] {
        let length = padded(commands.reduce(header) { $0 + size(ofCommand: $1.count) })
        var entry: [UInt8] = []
        entry.reserveCapacity(length)
        func append(_ word: UInt32) { withUnsafeBytes(of: word.littleEndian) { entry += $0 } }
        append(format)
        append(UInt32(commands.count))
        for command in commands {
            append(UInt32(command.count))
            entry += command
        }
        entry += repeatElement(0, count: length - entry.count)
        return entry
    }

    /// - Returns: nil when the bytes are no entry of this format: of a later version, or not from here.
    static func decode(_ entry: ArraySlice<UInt8>) -> [ArraySlice<UInt8>]? {
        guard entry.count >= header, word(entry, 0) == format else { return nil }
        let count = Int(word(entry, 4))
        guard count <= (entry.count - header) / 4 else { return nil }
        var commands: [ArraySlice<UInt8>] = []
        commands.reserveCapacity(count)
        var at = header
        for _ in 0..<count {
            guard entry.count - at >= 4 else { return nil }
            let length = Int(word(entry, at))
            guard entry.count - at - 4 >= length else { return nil }
            commands.append(entry.dropFirst(at + 4).prefix(length))
            at += size(ofCommand: length)
        }
        return padded(at) == entry.count ? commands : nil
    }

    private static func word(_ bytes: ArraySlice<UInt8>, _ offset: Int) -> UInt32 {
        UInt32(littleEndian: bytes.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: offset, as: UInt32.self) })
    }
}
