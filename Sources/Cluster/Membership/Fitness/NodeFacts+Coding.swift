package import Mesh

/// The form in which nodes exchange their facts. A reader ignores trailing fields and unknown kinds of faults.
extension NodeFacts {
    package var encoded: [UInt8] {
        var writer = MetaWriter()
        writer.text(name)
        writer.byte(role.rawValue)
        writer.number(epoch)
        writer.flag(isMember)
        writer.text(state)
        writer.flag(isOpen)
        meta.write(to: &writer)
        writer.text(leader ?? "")
        sessions.write(to: &writer)
        writer.byte(service.rawValue)
        writer.byte(disk.state.rawValue)
        writer.text(disk.detail)
        writer.flag(hasStalledShard)
        writer.optional(clockSkewMilliseconds.map(UInt64.init(bitPattern:)))
        writer.names(unlinked)
        writer.names(silent)
        writer.list(verdict.faults) { writer, fault in
            writer.text(fault.kind.rawValue)
            writer.text(fault.detail)
        }
        writer.byte(verdict.suspended.rawValue)
        // Version 0.5 reads these two parts as optional.
        writer.flag(true)
        seniority.write(to: &writer)
        writer.flag(true)
        delays.write(to: &writer)
        for fault in verdict.faults { writer.text(fault.pauses) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(MetaFormatError) {
        var reader = MetaReader(bytes)
        self.init(name: try reader.text(), role: try reader.choice())
        epoch = try reader.number()
        isMember = try reader.flag()
        state = try reader.text()
        isOpen = try reader.flag()
        meta = try Log(&reader)
        let leader = try reader.text()
        self.leader = leader.isEmpty ? nil : leader
        sessions = try Log(&reader)
        service = try reader.choice()
        disk = Disk(try reader.choice(), detail: try reader.text(limit: Self.maxDetailBytes))
        hasStalledShard = try reader.flag()
        clockSkewMilliseconds = try reader.optional().map(Int64.init(bitPattern:))
        unlinked = try reader.names()
        silent = try reader.names()
        let faults = try reader.list(limit: 64) { reader throws(MetaFormatError) in
            (kind: try reader.text(), detail: try reader.text(limit: Self.maxDetailBytes))
        }
        verdict.faults = faults.compactMap { fault in Fault.Kind(rawValue: fault.kind).map { Fault($0, fault.detail) } }
        verdict.suspended = Duties(rawValue: try reader.byte())
        if try reader.flag() { seniority = try Seniority(&reader) }
        if try reader.flag() { delays = try Delays(&reader) }
        for fault in faults {
            let pauses = try reader.text(limit: Self.maxDetailBytes)
            guard let index = verdict.faults.firstIndex(where: { $0.kind.rawValue == fault.kind }) else { continue }
            verdict.faults[index].pauses = pauses
        }
    }

    private static let maxDetailBytes = 65_536
}

extension NodeFacts.Log {
    fileprivate func write(to writer: inout MetaWriter) {
        writer.optional(applied)
        writer.optional(lag)
        writer.number32(UInt32(clamping: behindMilliseconds))
        writer.number32(UInt32(clamping: stuckMilliseconds))
        writer.flag(isLeader)
        writer.names(sendsTo)
        writer.names(hears)
    }

    fileprivate init(_ reader: inout MetaReader) throws(MetaFormatError) {
        self.init()
        applied = try reader.optional()
        lag = try reader.optional()
        behindMilliseconds = Int64(try reader.number32())
        stuckMilliseconds = Int64(try reader.number32())
        isLeader = try reader.flag()
        sendsTo = try reader.names()
        hears = try reader.names()
    }
}

extension Seniority {
    fileprivate func write(to writer: inout MetaWriter) {
        writer.optional(readyAt.map(UInt64.init(bitPattern:)))
        writer.optional(firstClientAt.map(UInt64.init(bitPattern:)))
        writer.names(neverLinked)
    }

    fileprivate init(_ reader: inout MetaReader) throws(MetaFormatError) {
        self.init()
        readyAt = try reader.optional().map(Int64.init(bitPattern:))
        firstClientAt = try reader.optional().map(Int64.init(bitPattern:))
        neverLinked = try reader.names()
    }
}

extension Delays {
    fileprivate func write(to writer: inout MetaWriter) {
        writer.number32(UInt32(clamping: pausedMilliseconds))
        writer.flag(isStarved)
        writer.optional(syncMilliseconds.map(UInt64.init(clamping:)))
        writer.flag(isDiskSlow)
        writer.flag(staysSlow)
    }

    fileprivate init(_ reader: inout MetaReader) throws(MetaFormatError) {
        self.init()
        pausedMilliseconds = Int64(try reader.number32())
        isStarved = try reader.flag()
        syncMilliseconds = try reader.optional().map(Int64.init(clamping:))
        isDiskSlow = try reader.flag()
        staysSlow = try reader.flag()
    }
}

extension MetaWriter {
    fileprivate mutating func optional(_ value: UInt64?) {
        flag(value != nil)
        if let value { number(value) }
    }

    mutating func names(_ names: Set<String>) { list(names.sorted()) { $0.text($1) } }
}

extension MetaReader {
    fileprivate mutating func optional() throws(MetaFormatError) -> UInt64? { try flag() ? try number() : nil }

    fileprivate mutating func choice<Choice: RawRepresentable<UInt8>>() throws(MetaFormatError) -> Choice {
        let code = try byte()
        guard let choice = Choice(rawValue: code) else { throw MetaFormatError("\(code) is not a \(Choice.self)") }
        return choice
    }

    mutating func names() throws(MetaFormatError) -> Set<String> {
        Set(try list(limit: MetaLimits.members) { reader throws(MetaFormatError) in try reader.text() })
    }
}
