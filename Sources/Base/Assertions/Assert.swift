// Package.swift imports this module into every file, where these functions replace the standard library's. Those are
// compiled out of an optimised build. These stay in it and are off unless the process starts with SLUICE_ASSERTIONS=1, so
// the tests check them in the build that ships. Debug builds always check them. [ADR-0034]
public import CAssertions

/// Stops the process if assertions are on and the condition is false. While they are off, it is not evaluated.
@_transparent
public func assert(
    _ condition: @autoclosure () -> Bool, _ message: @autoclosure () -> String = String(), file: StaticString = #fileID,
    line: UInt = #line
) {
    if _slowPath(sluice_checks_assertions()), !condition() { failAssertion(message(), file: file, line: line) }
}

/// Stops the process if assertions are on.
@_transparent
public func assertionFailure(
    _ message: @autoclosure () -> String = String(), file: StaticString = #fileID, line: UInt = #line
) {
    if sluice_checks_assertions() { failAssertion(message(), file: file, line: line) }
}

@usableFromInline @inline(never)
func failAssertion(_ message: String, file: StaticString, line: UInt) -> Never {
    fatalError("Assertion failed: \(message)", file: file, line: line)
}
