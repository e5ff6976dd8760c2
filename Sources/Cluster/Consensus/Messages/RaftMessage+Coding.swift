package import Buffers

// The encoding of libraft's libuv layer. Little-endian:
//   preamble  u8 type · 0 · u8 version · 5 zeros · u64 length of the header
//   header    u64 term · the type's fields
//   payload   the entries' data, or the snapshot's
extension RaftMessage {
    package enum Length: Sendable, Equatable {
        /// More bytes are needed to tell.
        case incomplete
        case invalid
        /// Of the whole message, which may be more than the bytes given.
        case bytes(Int)
    }

    /// A snapshot is one message.
    package static let maxBytes = 1 << 30
    private static let preambleBytes = 16
    private static let maxHeaderBytes = 1 << 21

    private enum Kind: UInt8 {
        case append = 1
        case appendResult, vote, voteResult, snapshot, timeoutNow
    }

    /// Finds the end of the first message of a byte stream.
    package static func length(of prefix: UnsafeRawBufferPointer) -> Length {
        guard prefix.count >= preambleBytes else { return .incomplete }
        var input = StoredReader(prefix)
        let kind = Kind(rawValue: input.take(8)[0])
        let headerBytes = input.integer(UInt64.self)
        guard let kind, headerBytes <= maxHeaderBytes else { return .invalid }
        var header = StoredReader(input.take(Int(headerBytes)))
        guard !input.hasFailed else { return .incomplete }
        let payload = payloadBytes(kind, &header)
        guard !header.hasFailed, payload <= UInt64(maxBytes - preambleBytes) - headerBytes else { return .invalid }
        return .bytes(preambleBytes + Int(headerBytes + payload))
    }

    private static func payloadBytes(_ kind: Kind, _ header: inout StoredReader) -> UInt64 {
        guard kind == .append || kind == .snapshot else { return 0 }
        _ = header.take(32)
        if kind == .append { return EntryHeader.readList(&header).reduce(0) { $0 + UInt64($1.length) } }
        _ = header.take(Int(clamping: header.integer(UInt64.self)))
        return header.integer()
    }

    /// - Returns: nil if the bytes are not exactly one valid message.
    init?(decoding bytes: [UInt8]) {
        let message = bytes.withUnsafeBytes { raw -> RaftMessage? in
            guard Self.length(of: raw) == .bytes(raw.count), let kind = Kind(rawValue: raw[0]) else { return nil }
            var input = StoredReader(Bytes(rebasing: raw[8...]))
            var header = StoredReader(input.take(Int(input.integer(UInt64.self))))
            let term = header.integer(UInt64.self)
            guard let body = Self.body(kind, &header, payload: bytes.suffix(input.rest.count)), !header.hasFailed
            else { return nil }
            return RaftMessage(term: term, body: body)
        }
        guard let message else { return nil }
        self = message
    }

    private static func body(_ kind: Kind, _ header: inout StoredReader, payload: ArraySlice<UInt8>) -> Body? {
        let first = header.integer(UInt64.self)
        switch kind {
        case .append:
            var append = Append(
                previousIndex: first, previousTerm: header.integer(), commitIndex: header.integer(), entries: [])
            guard first < 1 << 62, let entries = EntryHeader.entries(EntryHeader.readList(&header), data: payload)
            else { return nil }
            append.entries = entries
            return .append(append)
        case .appendResult:
            return .appendResult(AppendResult(rejected: first, lastIndex: header.integer(), disk: disk(&header)))
        case .vote:
            let lastIndex = header.integer(UInt64.self)
            let lastTerm = header.integer(UInt64.self)
            let flags = header.integer(UInt64.self)
            return .vote(
                VoteRequest(
                    candidate: first, lastIndex: lastIndex, lastTerm: lastTerm, disruptsLeader: flags & 1 != 0,
                    isPreVote: flags & 2 != 0))
        case .voteResult:
            let flags = header.integer(UInt16.self)
            return .voteResult(VoteResult(isGranted: first != 0, isPreVote: flags & 1 != 0, disk: disk(&header)))
        case .snapshot:
            return SnapshotPosition(index: first, &header).map { .snapshot($0, state: payload) }
        case .timeoutNow:
            return .timeoutNow(lastIndex: first, lastTerm: header.integer())
        }
    }

    private static func disk(_ header: inout StoredReader) -> DiskReport {
        DiskReport(features: header.integer(), capacity: header.integer())
    }

    /// - Parameter buffer: scratch space.
    func encoded(using buffer: OutputBuffer) -> [UInt8] {
        buffer.removeAll()
        func put(_ words: UInt64...) { for word in words { buffer.append(littleEndian: word) } }
        func begin(_ kind: Kind, version: UInt64) { put(UInt64(kind.rawValue) | version << 16, 0, term) }
        var payload: [ArraySlice<UInt8>] = []
        switch body {
        case .append(let append):
            begin(.append, version: 0)
            put(append.previousIndex, append.previousTerm, append.commitIndex, UInt64(append.entries.count))
            for entry in append.entries {
                put(entry.term, UInt64(entry.kind.rawValue) | UInt64(entry.data.count) << 32)
            }
            put(0)
            payload = append.entries.map(\.data)
        case .appendResult(let result):
            begin(.appendResult, version: 2)
            put(result.rejected, result.lastIndex, UInt64(result.disk.features) | UInt64(result.disk.capacity) << 16)
        case .vote(let request):
            begin(.vote, version: 2)
            let flags: UInt64 = (request.disruptsLeader ? 1 : 0) | (request.isPreVote ? 2 : 0)
            put(request.candidate, request.lastIndex, request.lastTerm, flags)
        case .voteResult(let result):
            begin(.voteResult, version: 2)
            let disk = UInt64(result.disk.features) << 16 | UInt64(result.disk.capacity) << 32
            put(result.isGranted ? 1 : 0, (result.isPreVote ? 1 : 0) | disk)
        case .snapshot(let position, let state):
            begin(.snapshot, version: 0)
            position.encode(to: buffer)
            put(UInt64(state.count), 0)
            payload = [state]
        case .timeoutNow(let lastIndex, let lastTerm):
            begin(.timeoutNow, version: 0)
            put(lastIndex, lastTerm)
        }
        buffer.patch(8, UInt64(buffer.count - Self.preambleBytes))
        var bytes: [UInt8] = []
        bytes.reserveCapacity(payload.reduce(buffer.count) { $0 + $1.count })
        bytes += buffer.bytes
        for part in payload { bytes += part }
        return bytes
    }
}

/// What libraft writes ahead of an entry's data, in messages and files: u64 term · u8 kind · 3 zeros · u32 length.
package struct EntryHeader {
    var term: UInt64
    var kind: UInt8
    package var length: UInt32

    /// A u64 count, then so many headers.
    package static func readList(_ input: inout StoredReader) -> [EntryHeader] {
        let count = input.integer(UInt64.self)
        var headers: [EntryHeader] = []
        while headers.count < count, !input.hasFailed {
            headers.append(
                EntryHeader(
                    term: input.integer(), kind: UInt8(truncatingIfNeeded: input.integer(UInt32.self)),
                    length: input.integer()))
        }
        return headers
    }

    /// - Returns: nil if one of them is invalid.
    package static func entries(_ headers: [EntryHeader], data: ArraySlice<UInt8>) -> [RaftEntry]? {
        var rest = data
        var entries: [RaftEntry] = []
        for header in headers {
            let length = Int(header.length)
            guard length <= rest.count,
                let entry = RaftEntry(term: header.term, kind: header.kind, data: rest.prefix(length))
            else { return nil }
            entries.append(entry)
            rest = rest.dropFirst(length)
        }
        return entries
    }
}

// u64 index · u64 term · u64 index of the membership · u64 length · the members
extension SnapshotPosition {
    /// Reads the fields after the index.
    init?(index: UInt64, _ input: inout StoredReader) {
        let term = input.integer(UInt64.self)
        self.init(index: index, term: term, &input)
    }

    /// Reads the fields after the term.
    package init?(index: UInt64, term: UInt64, _ input: inout StoredReader) {
        let membershipIndex = input.integer(UInt64.self)
        guard index > 0, index < 1 << 62, term > 0,
            let members = Membership.decode(input.take(Int(clamping: input.integer(UInt64.self))))
        else { return nil }
        self.init(index: index, term: term, membership: Membership(index: membershipIndex, members: members))
    }

    func encode(to buffer: OutputBuffer) {
        let members = Membership.encode(membership.members)
        for word in [index, term, membership.index, UInt64(members.count)] { buffer.append(littleEndian: word) }
        buffer.append(members)
    }
}
