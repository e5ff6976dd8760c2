package import Buffers

/// Reads the next published messages of one file, in the order in which they were written. Nodes send it to each other.
package struct FileScan: Sendable, Codable {
    package struct Result: Sendable {
        /// For each match: its row number (4), its time (8), and its line with its length. See ``ScannedRow``.
        package var rows: [UInt8] = []
        /// Where the next scan begins.
        package var nextRow = 0
        /// Whether the file has no further match among the wanted rows.
        package var isAtEnd = true
        /// Whether rows were unreadable.
        package var isDamaged = false

        package init() {}

        package init?(decoding bytes: [UInt8]) {
            let isValid = bytes.withUnsafeBytes { bytes in
                var reader = StoredReader(bytes)
                nextRow = Int(reader.integer(UInt32.self))
                isAtEnd = reader.flag()
                isDamaged = reader.flag()
                rows = Array(reader.rest)
                return !reader.hasFailed
            }
            guard isValid else { return nil }
        }

        package var encoded: [UInt8] {
            OutputBuffer.encode { output in
                output.append(littleEndian: UInt32(clamping: nextRow))
                output.append(flag: isAtEnd)
                output.append(flag: isDamaged)
                output.append(rows)
            }
        }
    }

    package let file: FileEntry
    package let isObject: Bool
    package let rows: Range<Int>
    /// Milliseconds since 1970. Earlier rows are skipped.
    package let since: Int64
    /// A topic filter; nil for all topics.
    package let topic: String?
    /// The scan ends at the latest with the match that reaches this size.
    package let maxBytes: Int

    package init(_ file: FileEntry, isObject: Bool, rows: Range<Int>, since: Int64, topic: String?, maxBytes: Int) {
        self.file = file
        self.isObject = isObject
        self.rows = rows
        self.since = since
        self.topic = topic
        self.maxBytes = maxBytes
    }

    /// Bounds the time of a scan that finds little. An object's frames are fetched together, so no more are asked for than
    /// the result has room for.
    private var maxFrames: Int { isObject ? maxBytes / Frame.targetBytes + 1 : 128 }

    /// - Throws: if the file is gone or cannot be read at the moment.
    package func run(in sources: SearchSources) throws(ArchiveError) -> Result {
        var filter = ArchiveFilter()
        filter.since = since
        filter.topic = topic
        filter.events = [RecordedEvent.publish]
        let reader = try FrameReader(filter, sources, hidesPayloads: false)
        let root = file.isCopy ? sources.store.copies.root : sources.store.own.root
        let local = isObject ? nil : ListedFile(file: ArchiveFile(file.name, file.form, root: root), entry: file)
        let searched = SearchedFile(entry: file, local: local)
        // The frame after the last tells where the next scan begins.
        guard let open = reader.files.open(searched, reader.matcher, rows: rows, maxFrames: maxFrames + 1) else {
            throw failure(in: reader.files.page)
        }
        var result = read(open, with: reader)
        guard reader.files.page.moved.isEmpty, reader.files.isReachable(open) else {
            throw failure(in: reader.files.page)
        }
        result.isDamaged = !reader.files.page.damage.isEmpty
        return result
    }

    private func read(_ open: FileOpener.OpenFile, with reader: FrameReader) -> Result {
        let frames = open.frames.prefix(maxFrames)
        (open.source as? RemoteObject)?.expect(Array(frames))
        let output = OutputBuffer()
        var nextRow = open.frames.dropFirst(frames.count).first?.firstRow
        var isFull = false
        for frame in frames where !isFull {
            // The next scan would decompress and parse this frame again.
            if output.count > max(maxBytes / 2, maxBytes - Frame.targetBytes) {
                nextRow = frame.firstRow
                break
            }
            reader.forEachMatch(in: frame, of: open) { _, number in
                !isFull && rows.contains(number)
            } _: { row, number in
                ScannedRow.append(row, number: number, to: output)
                isFull = output.count >= maxBytes
                if isFull { nextRow = number + 1 }
            }
        }
        var result = Result()
        result.rows = withExtendedLifetime(output) { Array(output.bytes) }
        result.nextRow = nextRow ?? max(rows.lowerBound, min(rows.upperBound, open.rows))
        result.isAtEnd = nextRow == nil
        return result
    }

    private func failure(in page: ArchivePage) -> ArchiveError {
        ArchiveError(page.damage.first ?? "\(file.name) has been moved or deleted")
    }
}

/// One match in a ``FileScan/Result``, read in place.
package struct ScannedRow {
    package let number: Int
    /// Milliseconds since 1970.
    package let time: Int64
    package let line: Bytes
    /// The bytes that it takes in the result.
    package let size: Int

    /// The first match in the bytes; nil if there is none.
    package init?(_ bytes: Bytes) {
        var reader = StoredReader(bytes)
        number = Int(reader.integer(UInt32.self))
        time = reader.integer()
        line = reader.counted()
        guard !reader.hasFailed else { return nil }
        size = bytes.count - reader.rest.count
    }

    fileprivate static func append(_ row: ArchiveRow, number: Int, to output: OutputBuffer) {
        output.append(littleEndian: UInt32(clamping: number))
        output.append(littleEndian: row.timestamp)
        output.append(counted: row.line)
    }
}
