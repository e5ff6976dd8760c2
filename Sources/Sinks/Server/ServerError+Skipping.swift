extension ServerError {
    /// Whether a transfer may store the rows that follow the refused one.
    var isSkippable: Bool { isRefusal && !lacksParent && (culprit == .row || culprit == .likelyRow) }
}
