# Prints the targets that have a `## description`: those in `everyday` first, and the others under their `##@ heading`.
/^##@ / { others = others "\n" substr($0, 5) "\n" }
/^[a-z0-9-]+:.*## / {
    name = substr($1, 1, length($1) - 1)
    lines[name] = sprintf("  %-20s %s\n", name, substr($0, index($0, "## ") + 3))
    if (!index(" " everyday " ", " " name " ")) others = others lines[name]
}
END {
    print "Everyday"
    count = split(everyday, names)
    for (i = 1; i <= count; i++) printf "%s", lines[names[i]]
    printf "%s", others
}
