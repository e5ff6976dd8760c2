/// The build without optimisation, which `make run`, `make test` and plain `swift build` produce. [ADR-0034]
package enum QuickBuild {
    #if DEBUG
    package static let isCurrent = true
    #else
    package static let isCurrent = false
    #endif

    package static let caveat = "a quick build, which is not for production or measurement"
}
