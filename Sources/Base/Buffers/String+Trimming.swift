extension StringProtocol {
    /// Without white space at either end; a no-break space counts.
    package var trimmingWhitespace: SubSequence {
        var rest = drop(while: \.isWhitespace)
        while rest.last?.isWhitespace == true { rest = rest.dropLast() }
        return rest
    }
}
