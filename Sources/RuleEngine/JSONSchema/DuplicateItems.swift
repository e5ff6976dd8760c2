/// Finds two equal items of an array for `uniqueItems`, in linear time.
enum DuplicateItems {
    /// - Returns: their positions, counted from 0.
    @inline(never)
    static func first(
        in items: UnsafeBufferPointer<Value>, _ budget: inout JSONSchemaBudget
    ) throws(EvaluationError) -> (Int, Int)? {
        guard items.count > 1 else { return nil }
        // A slot has the upper half of an item's hash, and its position + 1. At least a third of them stay empty.
        let slots = try budget.borrow(words: items.count + items.count / 2 + 1)
        defer { budget.giveBack(slots) }
        for position in items.indices {
            // Its seed is random, so that a sender cannot choose items that collide.
            var hasher = Hasher()
            try add(items[position], to: &hasher, &budget)
            let hash = UInt64(truncatingIfNeeded: hasher.finalize())
            var slot = Int(hash % UInt64(slots.count))
            while slots[slot] != 0 {
                let other = Int(slots[slot] & 0xFFFF_FFFF) - 1
                if slots[slot] >> 32 == hash >> 32, Operators.order(items[other], items[position]) == 0 {
                    return (other, position)
                }
                slot = slot + 1 == slots.count ? 0 : slot + 1
            }
            slots[slot] = (hash >> 32) << 32 | UInt64(position + 1)
        }
        return nil
    }

    /// Values that ``Operators/order(_:_:)`` finds equal add the same, such as 1 and 1.0.
    private static func add(
        _ value: Value, to hasher: inout Hasher, _ budget: inout JSONSchemaBudget
    ) throws(EvaluationError) {
        try budget.descend()
        defer { budget.ascend() }
        try budget.spend(2 + value.bytes.count / 16)
        guard !value.isNumber else { return add(number: value, to: &hasher) }
        hasher.combine(UInt64(value.kind.rawValue) << 32 | UInt64(value.kind == .boolean ? value.bits : 0))
        hasher.combine(value.kind == .boolean ? 0 : value.count)
        hasher.combine(bytes: value.bytes)
        for item in value.elements { try add(item, to: &hasher, &budget) }
        for member in value.members {
            try add(.string(member.key), to: &hasher, &budget)
            try add(member.value, to: &hasher, &budget)
        }
    }

    private static func add(number: Value, to hasher: inout Hasher) {
        func add(word: UInt, at position: Int) {
            guard word != 0 else { return }
            hasher.combine(word)
            hasher.combine(position)
        }
        hasher.combine(Value.Kind.integer.rawValue)
        if number.kind == .integer {
            hasher.combine(number.integer)
        } else if number.kind == .bigInteger {
            for (position, word) in number.magnitude.enumerated() { add(word: word, at: position) }
            hasher.combine(number.flag == 1)
        } else if let whole = Int(exactly: number.float) {
            hasher.combine(whole)
        } else if number.float.magnitude < 0x1p63 {
            hasher.combine(number.float)
        } else {
            // The words that the big integer of this value has.
            let shift = Int(number.float.exponent) - Double.significandBitCount
            let significand = UInt128(number.float.significandBitPattern | 1 << Double.significandBitCount)
            let words = significand << (shift % 64)
            add(word: UInt(truncatingIfNeeded: words), at: shift / 64)
            add(word: UInt(words >> 64), at: shift / 64 + 1)
            hasher.combine(number.float < 0)
        }
    }
}
