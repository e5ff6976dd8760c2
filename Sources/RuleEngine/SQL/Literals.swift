extension StoredValue {
    /// The integer of these decimal digits, of any size.
    init(decimal digits: String) {
        if let value = Int(digits) {
            self = .integer(value)
        } else {
            let magnitude = Array(digits.utf8).withUnsafeBytes { BigIntegerText.words($0)?.words }
            self = .bigInteger(negative: false, magnitude: magnitude ?? [])
        }
    }
}
