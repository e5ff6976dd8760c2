import ConfigSchema

extension ProblemCode {
    /// The codes with what they mean, for the reference page.
    static let meanings: [(code: ProblemCode, meaning: String)] = [
        (.syntax, "The text is not valid YAML."),
        (.duplicateKey, "A key appears twice in one mapping."),
        (.tab, "A line is indented with a tab."),
        (.alias, "An alias is undefined, or aliases expand beyond the limit."),
        (.wrongType, "A value has the wrong type, such as a mapping where a string is expected."),
        (.encoding, "Bytes that are not text, or characters YAML does not allow."),
        (.limit, "The text exceeds the size or nesting limit."),
        (.tag, "An unsupported tag."),
        (.tooManyProblems, "There are more problems than a report lists."),
        (.foldedComment, "SQL has a `--` comment, but YAML joins its lines; write a literal block instead."),
        (.skippedFile, "A file or subfolder of a rule folder is not read."),
        (.noRuleFiles, "There is no rule file to test."),
        (.badTable, "A lookup table's file or one of its rows cannot be read."),
        (.badSchema, "A protobuf or JSON schema, or a file that it needs, cannot be read or compiled."),
        (.missingKey, "A required key is missing."),
        (.unknownKey, "An unknown key."),
        (.badValue, "A value that is invalid for its key."),
        (.outOfRange, "A value outside the range."),
        (.conflict, "Two mutually exclusive keys, or a name that is already in use."),
        (.notSupported, "A key whose feature does not exist yet."),
        (.noEffect, "A key that is accepted but has no effect."),
        (.notSet, "`${env:…}` or `${var:…}` that is not set and has no fallback."),
        (.unreadableFile, "`${file:…}` that cannot be read."),
        (.oddReference, "`${…:…}` that looks like a misspelt load-time reference."),
        (.secretNotSet, "`${secret:…}` that is not set and has no fallback."),
        (.unknownReference, "A connector or an action that is not defined."),
        (.unusedDefinition, "An unused definition."),
        (.referenceCycle, "Dead letters that loop back to the action they came from."),
        (.republishCycle, "Republished messages that loop back to the rule."),
        (.unknownTableColumn, "A rule reads a column that its lookup table lacks."),
        (.sharedKey, "State is keyed by the client id, but republished or bridged messages all have the same one."),
        (
            .chainedWindows,
            "A window counts the last row of another rule's window in the next one, or rejects it as late."
        ),
        (.lagDefault, "`lag` has a number as its default, which applies again once `state.ttl` has evicted a key."),
        (.fixedChange, "`on_change` or `sustained` watches a value that `WHERE` fixes, so it never sees a change."),
        (.cancelledTimer, "In version 1, another metric or kind of message cancels the timer of `sustained`."),
        (
            .missingDeviceKey,
            "A rule selects a device's name, but its alert or filter has no `key`, or its `lag` no partition."
        ),
        (.templateUnknownField, "`${…}` that the rule does not produce."),
        (.templateNeedsQuotes, "`${…}` in a flow mapping without quotes."),
        (.templateSyntax, "A template that cannot be parsed."),
        (.templateNotJSON, "A template that should produce JSON but cannot."),
        (
            .templateNotEscaped,
            "An unescaped value inside a JSON template's string, where a quote in the value would end the string."
        ),
        (
            .bytesInJSON,
            "A protobuf field of bytes that version 1 writes into JSON as text or as Base64, depending on its content."
        ),
        (.literalSecret, "A secret in plain text in a file."),
        (.unverifiedPeer, "A peer that is not verified."),
        (.openListener, "A listener beyond loopback that has neither an authenticator nor `allow_anonymous`."),
        (.certificateDate, "A client certificate has expired, expires within two weeks, or is not valid yet."),
        (.unverifiedName, "An access rule grants access by a client id or user name that no login verifies."),
        (.unusableSecret, "A signing key of a kind that the scheme cannot use."),
        (.badTest, "A test with nothing that the runner can check."),
        (.failedTest, "A test whose result differs from the expected one."),
    ]
}
