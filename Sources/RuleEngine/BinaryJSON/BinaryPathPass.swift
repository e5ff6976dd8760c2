internal import Buffers

/// One pass of a ``BinaryPathReader`` over a payload.
struct BinaryPathPass<Format: BinaryFormat> {
    private typealias Node = JSONPathSet.Node

    var decoder: BinaryDecoder<Format>
    let tables: BinaryPathReader.Tables

    mutating func run(_ arena: Arena) throws(EvaluationError) {
        do throws(EvaluationError) {
            try read(0, depth: 0, arena)
            try decoder.input.expectEnd()
        } catch { throw decoder.input.located(error) }
    }

    /// Reads the next item, and sets all slots at and below a node.
    private mutating func read(_ number: Int, depth: Int, _ arena: Arena) throws(EvaluationError) {
        let node = tables.nodes[number]
        let start = decoder.input.position
        let token = try Format.token(&decoder.input, arena)
        switch token {
        case .map(let count) where node.slot < 0:
            try open(node, at: start, depth: depth)
            try readMembers(count, of: number, depth: depth &+ 1, arena)
        case .array(let count) where node.slot < 0 && (count != nil || !node.hasNegativeIndex):
            try open(node, at: start, depth: depth)
            try readElements(count, of: node, depth: depth &+ 1, arena)
        default:
            let value = try decoder.value(token, at: start, depth: depth, arena)
            if node.slot >= 0 { tables.values[Int(node.slot)] = value }
            if node.childCount > 0 { try fill(below: node, from: value, arena) }
        }
    }

    /// Clears what an earlier payload or an equal key left.
    @inline(__always)
    private func open(_ node: Node, at start: Int, depth: Int) throws(EvaluationError) {
        try decoder.input.checkDepth(depth, at: start)
        for slot in Int(node.firstSlot)..<Int(node.endSlot) { tables.values[slot] = .undefined }
    }

    @inline(never)
    private mutating func readMembers(_ count: Int?, of number: Int, depth: Int, _ arena: Arena) throws(EvaluationError)
    {
        let base = decoder.input.base
        let filter = tables.filters[number]
        var position = decoder.input.position
        var left = count ?? .max
        while left > 0 {
            left &-= 1
            guard position < decoder.input.count else { throw decoder.input.truncation }
            let length = Int(base[position] &- Format.shortTexts.lowerBound)
            var child: Int?
            if length < Format.shortTexts.count, position &+ length < decoder.input.count {
                if filter & BinaryPathReader.filterBit(length: length, last: base[position &+ length]) != 0 {
                    child = self.child(of: number, key: base + position + 1, length: length)
                }
                position &+= length &+ 1
            } else {
                decoder.input.position = position
                if count == nil, !decoder.input.hasEntry(after: 0, of: nil) { return }
                child = try readKey(of: number, arena)
                position = decoder.input.position
            }
            if let child {
                decoder.input.position = position
                try read(child, depth: depth, arena)
                position = decoder.input.position
            } else {
                position = try end(ofItemAt: position, depth: depth, arena)
            }
        }
        try move(to: position)
    }

    /// Reads a key that is not a short text.
    /// - Returns: the node that it leads to.
    @inline(never)
    private mutating func readKey(of number: Int, _ arena: Arena) throws(EvaluationError) -> Int? {
        let key = BinaryInput(try decoder.key(arena))
        return child(of: number, key: key.base, length: key.count)
    }

    @inline(never)
    private mutating func readElements(_ count: Int?, of node: Node, depth: Int, _ arena: Arena) throws(EvaluationError)
    {
        var done = 0
        while decoder.input.hasEntry(after: done, of: count) {
            let first = child(of: node, index: done + 1)
            let last = count.flatMap { child(of: node, index: done - $0) }
            if let first, let last {
                // `[1]` and `[-1]` of one element.
                let value = try decoder.value(depth: depth, arena)
                try fill(first, from: value, arena)
                try fill(last, from: value, arena)
            } else if let child = first ?? last {
                try read(child, depth: depth, arena)
            } else {
                try skip(depth: depth, arena)
            }
            done += 1
        }
    }

    private mutating func skip(depth: Int, _ arena: Arena) throws(EvaluationError) {
        try move(to: try end(ofItemAt: decoder.input.position, depth: depth, arena))
    }

    @inline(__always)
    private mutating func move(to position: Int) throws(EvaluationError) {
        guard position <= decoder.input.count else { throw decoder.input.truncation }
        decoder.input.position = position
    }

    /// A count of the items that are due takes the place of a stack.
    /// - Returns: an offset that may lie beyond the payload's end.
    @inline(__always)
    private mutating func end(ofItemAt start: Int, depth: Int, _ arena: Arena) throws(EvaluationError) -> Int {
        let base = decoder.input.base
        let count = decoder.input.count
        let extents = tables.extents
        var position = start
        var due = 1
        repeat {
            guard position < count else { throw decoder.input.truncation }
            let extent = extents[Int(base[position])]
            if _fastPath(extent.size > 0) {
                position &+= Int(extent.size)
                due &+= Int(extent.items) &- 1
            } else {
                decoder.input.position = position
                due &+= try skipToken(depth: depth, arena) &- 1
                position = decoder.input.position
            }
        } while due > 0
        return position
    }

    /// - Returns: the number of items that belong to it and have not been skipped.
    @inline(never)
    private mutating func skipToken(depth: Int, _ arena: Arena) throws(EvaluationError) -> Int {
        let start = decoder.input.position
        let width: Int
        switch try Format.token(&decoder.input, arena) {
        case .value, .single, .text: return 0
        case .array(let count?): return count
        case .map(let count?): return count * 2
        case .array(nil): width = 1
        case .map(nil): width = 2
        }
        try decoder.input.checkDepth(depth, at: start)
        while decoder.input.hasEntry(after: 0, of: nil) {
            for _ in 0..<width { try skip(depth: depth + 1, arena) }
        }
        return 0
    }

    private func fill(_ number: Int, from value: Value, _ arena: Arena) throws(EvaluationError) {
        let node = tables.nodes[number]
        if node.slot >= 0 { tables.values[Int(node.slot)] = value }
        try fill(below: node, from: value, arena)
    }

    @inline(never)
    private func fill(below node: Node, from value: Value, _ arena: Arena) throws(EvaluationError) {
        for number in children(of: node) {
            let child = tables.nodes[number]
            let part =
                child.keyCount < 0
                ? try value.step(index: child.index, in: arena) : try value.step(key: key(of: child), in: arena)
            try fill(number, from: part, arena)
        }
    }

    @inline(__always)
    private func child(of parent: Int, key: UnsafePointer<UInt8>, length: Int) -> Int? {
        for number in children(of: tables.nodes[parent]) where Int(tables.nodes[number].keyCount) == length {
            let start = Int(tables.nodes[number].keyStart)
            var equal = 0
            while equal < length, tables.keys[start &+ equal] == key[equal] { equal &+= 1 }
            if equal == length { return number }
        }
        return nil
    }

    /// - Parameter index: not 0.
    private func child(of node: Node, index: Int) -> Int? {
        children(of: node).first { tables.nodes[$0].index == index }
    }

    @inline(__always)
    private func children(of node: Node) -> Range<Int> {
        Range(uncheckedBounds: (Int(node.firstChild), Int(node.firstChild) &+ Int(node.childCount)))
    }

    @inline(__always)
    private func key(of node: Node) -> Bytes {
        Bytes(start: tables.keys.baseAddress.map { $0 + Int(node.keyStart) }, count: Int(node.keyCount))
    }
}
