import RuleEngine

extension Diagnostic.Code {
    /// What the reference page tells of a code.
    struct Reference: Sendable {
        /// A few words.
        let title: String
        let meaning: String
        /// What to do about it.
        let remedy: String
        /// The test case that the page shows, a file of `Tests/Cases/RuleSQL/diagnostics` without its extension.
        let example: String

        init(_ title: String, _ meaning: String, _ remedy: String, example: String) {
            self.title = title
            self.meaning = meaning
            self.remedy = remedy
            self.example = example
        }
    }

    var reference: Reference {
        switch self {
        case .unexpectedToken:
            Reference(
                "Unexpected text", "Something else is expected here; the message lists the alternatives.",
                "Look at the caret and just before it: a comma, a quote or a keyword is missing, misspelt or extra.",
                example: "select-from-where-misspelt")
        case .duplicateField:
            Reference(
                "Two fields of one name",
                "In version 2, a field without an alias is named by its last key or its function.",
                "Give one of them an alias.", example: "v2-duplicate-field")
        case .ambiguousName:
            Reference(
                "Ambiguous name", "The name is that of a column, and also of a field without an alias.",
                "Repeat the field's expression, or give it an alias.", example: "v2-ambiguous-name")
        case .textInArithmetic:
            Reference(
                "Text in arithmetic", "In version 2, `+` only adds numbers.", "Join text with `||` or `concat`.",
                example: "v2-text-plus")
        case .comparedWithNull:
            Reference(
                "Comparison with NULL", "A comparison with NULL is never true.", "Write `IS NULL` or `IS NOT NULL`.",
                example: "v2-equals-null")
        case .unknownCharacter:
            Reference(
                "Invalid character", "The character is not allowed outside quotes.",
                "Quote names and strings that contain it, or follow the hint.", example: "semicolon")
        case .unterminated:
            Reference(
                "Unterminated string", "A quote opens a string or a name that is never closed.",
                "Add the missing quote. A backslash escapes nothing.",
                example: "string-without-end-before-others")
        case .badText:
            Reference(
                "Blank or oversized statement",
                "It is blank, longer than 64 KB, or its literals use too much memory.",
                "Write a statement; split a long one into several rules.", example: "blank")
        case .tooDeep:
            Reference(
                "Expression too deep or too long",
                "Expressions nest at most 64 deep, a path has at most 64 steps, a statement 2048 operators.",
                "Move parts of it into earlier fields with aliases.", example: "nested-too-deep")
        case .misplacedForm:
            Reference(
                "Expression in the wrong place",
                "Conditions belong in WHERE, INCASE and WHEN; CASE cannot be nested; comparisons cannot be chained.",
                "Move it, or give it an alias in a field of its own.", example: "condition-in-field")
        case .reservedWord:
            Reference(
                "Reserved word as a name", "Keywords cannot be bare names, in upper or lower case.",
                "Put the name in double quotes, or a path's key in single quotes.", example: "reserved-alias")
        case .badNumber:
            Reference(
                "Number out of range", "A float, an index or a range's bound does not fit in 64 bits.",
                "Write a smaller number. Other integers can have any size.", example: "float-out-of-range")
        case .foreignSyntax:
            Reference(
                "Operator or notation of another language",
                "This notation is valid in other SQL dialects, programming languages or templates, but not in rule SQL.",
                "Follow the hint.", example: "and-symbols")
        case .typographicCharacter:
            Reference(
                "Typographic or full-width character",
                "A word processor, a chat program or an input method has replaced an ASCII character with a lookalike.",
                "Retype the character; such characters are allowed inside quotes.",
                example: "full-width-punctuation")
        case .foreignClause:
            Reference(
                "Clause of another SQL dialect",
                "A rule does not sort, limit or join.",
                "Remove the clause, and do that work at the rows' destination.", example: "group-by-limit")
        case .clauseOrder:
            Reference(
                "Clause in the wrong place", "A clause appears twice or out of order.",
                "The order is SELECT … FROM … WHERE …, or FOREACH … DO … INCASE … FROM … WHERE ….",
                example: "where-before-from")
        case .unclosedBracket:
            Reference(
                "Unbalanced bracket or CASE",
                "It is still open where the next clause begins, or it closes something that is not open.",
                "Add the missing closing bracket or END, or remove the extra one.", example: "parenthesis-open")
        case .unknownFunction:
            Reference(
                "Unknown function", "There is no function with this name; names are lower case.",
                "`sluice rules functions` lists all functions; the hint suggests the closest match.",
                example: "function-misspelt")
        case .wrongArity:
            Reference(
                "Wrong number of arguments", "The function takes more or fewer arguments; the hint shows its form.",
                "Pass the arguments that the hint shows; those in brackets are optional.", example: "arity")
        case .unknownEvent:
            Reference(
                "Unknown event", "FROM names an event under `$events/` that does not exist.",
                "Use the name in the hint.", example: "event-misspelt")
        case .bridgeTopic:
            Reference(
                "Unknown kind of source", "`$bridges/…` names one source, and MQTT is the only type.",
                "Write `$bridges/mqtt:<name>`, without wildcards.", example: "bridge-topic")
        case .foreachStar:
            Reference(
                "FOREACH without an array", "FOREACH iterates over one array; `*` is not an array.",
                "Name the array: FOREACH payload.list AS item.", example: "foreach-star")
        case .foreachAlias:
            Reference(
                "Path as the element's name", "The name of FOREACH's element is a plain name.",
                "Use a name without dots and brackets.", example: "foreach-alias-path")
        case .literalCondition:
            Reference(
                "Condition that is a value", "A number or a string is neither true nor false.",
                "Compare it with something.",
                example: "literal-condition")
        case .missingWindow:
            Reference(
                "Aggregate without a window", "The message stream never ends, so an aggregate needs a time window.",
                "Add GROUP BY with the keys and a window.", example: "aggregate-without-window")
        case .badWindow:
            Reference(
                "Invalid window", "GROUP BY takes keys and one window, whose unit and lengths are constants.",
                "Write tumblingwindow(mi, 1) or hoppingwindow(mi, 5, 1).", example: "window-unit")
        case .notGrouped:
            Reference(
                "Neither a key nor an aggregate",
                "A window produces one row for many messages, so fields and HAVING cannot read a single message.",
                "Add the value to GROUP BY, or aggregate it.", example: "field-not-grouped")
        case .misplacedState:
            Reference(
                "Aggregate or analytic function in the wrong place",
                "Aggregates cannot be nested, and the analytic functions of a statement have one partition.",
                "Follow the hint, or republish the rows to a second rule.", example: "aggregate-in-where")
        case .unknownTable:
            Reference(
                "Unknown table or column",
                "lookup names a table that `tables` does not define, or a column that it lacks.",
                "Define the table in a rule file, and write its name in single quotes.", example: "table-unknown")
        case .unknownSchema:
            Reference(
                "Unknown schema or message type",
                "The call names a schema that `schema_registry` does not define, or a message type that it lacks.",
                "Define the schema in a rule file, or correct the name.", example: "schema-unknown")
        case .unknownField:
            Reference(
                "Field or value that the schema lacks",
                "The topic's schema has nothing at this path, or the field cannot have the value that it is compared with.",
                "Correct the path, or add the field to the schema.", example: "field-unknown")
        case .nullMetric:
            Reference(
                "Limit that a null metric exceeds", "A Sparkplug metric may be null, which is greater than any number.",
                "Test the value with `is_num` first.", example: "null-metric")
        case .conflictingOrders:
            Reference(
                "Value with several orders",
                "The rule's topics have different schemas, whose enums give the same name different numbers.",
                "Write one rule for each schema.", example: "enum-orders-conflict")
        case .enumByName:
            Reference(
                "Enum ordered by name", "In version 1, `<` and `>` compare the names of a protobuf enum as texts.",
                "Set `version: 2`, or list the values with IN.", example: "enum-ordered-by-name")
        case .unlistedField:
            Reference(
                "Field that the JSON Schema does not list",
                "The topic's JSON Schema allows other properties, but does not name this one.",
                "Correct the path, or add the field to the schema's `properties`.", example: "field-unlisted")
        case .textAsNumber:
            Reference(
                "Text where a number is needed",
                "In version 1, a bare payload and a CSV column without a type are text. Text fails `is_num`, arithmetic "
                    + "and aggregates, passes every deadband, and is ordered alphabetically against other text.",
                "Use `version: 2`, convert the value with `float`, or give the table `types`.",
                example: "text-as-number")
        case .earlyDecode:
            Reference(
                "Decoding before WHERE",
                "Version 1 evaluates the fields first, so `schema_decode` fails for the messages that WHERE would reject.",
                "Use `version: 2`, or put the call into a CASE with the same test.", example: "early-decode")
        case .unknownColumn:
            Reference(
                "Unknown column",
                "No event in FROM has a column with this name, and no earlier field defines one, so it is undefined.",
                "Correct the name. Write a payload field as `payload.name`, and a string in single quotes.",
                example: "column-in-payload")
        case .inequalityOnMissing:
            Reference(
                "`!=` with a value that can be missing",
                "Every comparison with an undefined value is false, `!=` as well: messages without the field do not pass.",
                "If they should, write NOT (x = …); if not, ignore the warning.", example: "inequality-on-missing")
        case .everyMessage:
            Reference(
                "Every message", "FROM matches all topics and there is no WHERE, so the rule runs for all messages.",
                "Name the topics, or filter with WHERE. For an archive, ignore the warning.", example: "every-message")
        case .alwaysRaises:
            Reference(
                "Expression that always fails",
                "It has only constants and fails, so the rule fails for every event that it is evaluated for.",
                "Correct it; the hint explains why it fails.", example: "always-raises")
        case .neverMatches:
            Reference(
                "Filter that matches nothing", "`#` must be the whole last level, and `+` must be a whole level.",
                "Correct the filter.",
                example: "filter-invalid")
        case .commentAtEnd:
            Reference(
                "Comment on the last line",
                "Without a line break at its end, `--` is read as two minus signs, as EMQX does.",
                "Put a line break after the comment.", example: "comment-on-last-line")
        case .hiddenColumn:
            Reference(
                "Column hidden in WHERE",
                "A field without an alias, `payload.temp`, creates a new `payload` that holds only `temp`; WHERE sees that one.",
                "Give the field an alias.", example: "column-hidden-in-where")
        case .aliasLikeColumn:
            Reference(
                "Alias that is a column",
                "Without AS, a name after a value is its alias, so two columns without a comma are read that way.",
                "Add the comma, or AS if the alias is intended.", example: "comma-missing-alias-like-column")
        case .textLikeColumn:
            Reference(
                "Column in single quotes", "Single quotes enclose a string, not a name.", "Remove the quotes.",
                example: "single-quoted-column")
        case .wildcardEquality:
            Reference(
                "Topic compared with a filter", "`=` compares character by character; it does not expand wildcards.",
                "Use `=~`, or name the filter in FROM.", example: "topic-equals-filter")
        case .indexZero:
            Reference(
                "Index 0", "Arrays begin at 1, and reading [0] gives undefined.", "Write [1] for the first element.",
                example: "index-zero")
        case .dashInName:
            Reference(
                "Dash in a name", "A dash between two names without white space is read as a subtraction.",
                "Quote the name that has a dash; put spaces around an intended minus.", example: "dash-name")
        case .eventLikeTopic:
            Reference(
                "Topic that looks like an event",
                "Only names under `$events/` are events; this is a topic filter.",
                "Write the event's full name.", example: "event-without-s")
        case .wordInList:
            Reference(
                "IN with a word column",
                "IN compares without conversion, and these columns are words, so it is false for every string.",
                "Compare with `=`, which converts.", example: "word-in-list")
        case .starBehindAlias:
            Reference(
                "Alias that `*` replaces",
                "`*` copies all columns into the row, overwriting any earlier field with the same name.",
                "Write `*` first.", example: "star-behind-alias")
        case .lookalikeFilter:
            Reference(
                "Filter with another system's syntax",
                "MQTT treats `*`, commas, placeholders, full-width characters and spaces in a filter literally.",
                "Use `+` and `#`, and put each filter in its own quotes.", example: "filter-lookalike")
        }
    }
}
