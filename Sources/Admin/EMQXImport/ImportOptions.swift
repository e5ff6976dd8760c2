/// What the user tells the import about a deployment, where its files do not.
package struct ImportOptions {
    /// Whether listeners without authentication open to the network.
    package var allowsAnonymous = false
    /// Overrides the version of the image or the export.
    package var version: EMQXVersion?
    /// Whether the parts that the import cannot read hold no settings.
    package var isComplete = false
    /// Whether rules, authenticators and the like become objects of the API, instead of files.
    package var isEditable = false

    package init() {}
}
