package import JSONTree

/// The functions that an ``AttributeExpression`` may call besides its own.
package struct AttributeFunctions: Sendable {
    /// Returns nil if the function does not take these arguments.
    package typealias Body = @Sendable (_ arguments: [JSONValue]) -> JSONValue?

    let names: [String]
    let compile: @Sendable (String, Int) -> Body?

    /// - Parameter compile: returns nil if the function does not take that many arguments.
    package init(names: [String], compile: @escaping @Sendable (_ name: String, _ argumentCount: Int) -> Body?) {
        self.names = names
        self.compile = compile
    }
}
