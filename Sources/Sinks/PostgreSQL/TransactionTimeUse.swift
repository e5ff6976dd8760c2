/// Where the tables and functions behind a statement use the time at which the transaction began, as `now()` does. The rows of
/// one transaction share that time, so they collide where it is part of a key.
struct TransactionTimeUse {
    /// Precedes ``query``, which the planner overestimates so much that the server would compile it for a second.
    static let setup = "SELECT set_config('jit', 'off', true)"

    /// Runs after the rows, when the transaction's locks name every table that it has written, also through views, partitions,
    /// triggers and functions. Takes the statement's text, and follows calls of functions by their names.
    ///
    /// A text's origin says where its time may go. `key`: into a unique key, also through a generated column. `default`: into
    /// another column. `code`: wherever the trigger or the rule writes. `call` is a function of the `statement`. `check` is a
    /// constraint or a policy. Triggers that no INSERT fires count only if some text updates or deletes.
    static let query = #"""
        WITH RECURSIVE written(ids) AS (
            SELECT array_agg(relation) FROM pg_locks
            WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode = 'RowExclusiveLock'
        ), own AS (
            SELECT attrelid, attnum, attname, atttypid, adbin, EXISTS (
                SELECT FROM pg_index WHERE indrelid = attrelid AND (indisunique OR indisexclusion)
                AND (attnum = ANY(indkey) OR strpos(indexprs::text, ':varattno ' || attnum || ' ') > 0)) AS is_indexed
            FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
            WHERE attrelid = ANY((SELECT ids FROM written)::oid[]) AND attnum > 0 AND NOT attisdropped
        ), columns AS (
            SELECT *, is_indexed OR (SELECT relkind FROM pg_class WHERE oid = attrelid) = 'v' OR EXISTS (
                SELECT FROM own generated WHERE generated.attrelid = own.attrelid AND generated.is_indexed
                AND strpos(generated.adbin::text, ':varattno ' || own.attnum || ' ') > 0) AS is_key
            FROM own
        ), triggers(origin, text, is_for_insert) AS (
            SELECT CASE WHEN tgtype & 3 = 3 AND EXISTS (
                    SELECT FROM columns WHERE attrelid = tgrelid AND is_key
                    AND (strpos(lower(replace(body, '"', '')), lower('new.' || attname)) > 0
                        OR body ~* $r$\mnew\s*:?=|\minto\s+new\M|\mreturn\s+[\w.]+\s*\($r$))
                THEN 'key' ELSE 'code' END, body, tgtype & 4 = 4
            FROM pg_trigger, LATERAL pg_get_functiondef(tgfoid) body
            WHERE tgrelid = ANY((SELECT ids FROM written)::oid[]) AND NOT tgisinternal AND tgenabled <> 'D'
        ), texts(origin, text) AS (
            SELECT 'statement', $1::text COLLATE "C"
          UNION
            SELECT CASE WHEN is_key THEN 'key' ELSE 'default' END,
                coalesce(pg_get_expr(adbin, attrelid), (SELECT typdefault FROM pg_type WHERE oid = atttypid))
            FROM columns
          UNION
            SELECT origin, text FROM triggers WHERE is_for_insert
          UNION
            SELECT 'code', pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class = ANY((SELECT ids FROM written)::oid[])
          UNION
            SELECT 'check', pg_get_constraintdef(oid) FROM pg_constraint
            WHERE contype = 'c' AND (conrelid = ANY((SELECT ids FROM written)::oid[]) OR contypid <> 0)
          UNION
            SELECT 'check', pg_get_expr(coalesce(polwithcheck, polqual), polrelid) FROM pg_policy
            WHERE polrelid = ANY((SELECT ids FROM written)::oid[])
          UNION
            SELECT reached.origin, reached.text COLLATE "C" FROM texts, LATERAL (
                SELECT CASE texts.origin WHEN 'statement' THEN 'call' ELSE texts.origin END, pg_get_functiondef(oid)
                FROM pg_proc
                WHERE proname = ANY(ARRAY(
                    SELECT coalesce(call[1], lower(call[2]))::name
                    FROM regexp_matches(texts.text, $r$(?:"([^"]+)"|([^][\s(),.;:=<>+*/|'"-]+))\s*\($r$, 'g') call))
                AND prolang NOT IN (12, 13) AND pronamespace <> 11
              UNION ALL
                SELECT origin, text FROM triggers WHERE texts.text ~* $r$\m(update|delete)\s$r$) reached(origin, text)
        ), uses AS (
            SELECT origin FROM texts
            WHERE text ~* $r$\m(now|transaction_timestamp)"?\s*\(|\m(current_time|localtime)(stamp)?\M|'now'$r$
        ), code AS (
            SELECT text FROM texts WHERE origin NOT IN ('statement', 'check')
        )
        SELECT EXISTS (SELECT FROM uses WHERE origin IN ('key', 'statement', 'call')),
            EXISTS (SELECT FROM uses WHERE origin = 'code'), EXISTS (SELECT FROM uses WHERE origin <> 'check'),
            EXISTS (SELECT FROM code WHERE text ~* $r$\m(select|perform)\M[^;]*\mfrom\M$r$),
            EXISTS (SELECT FROM code WHERE text ~* $r$\minsert\s+into\M$r$),
            EXISTS (SELECT FROM code
                WHERE text ~* $r$\m(on\s+conflict|merge\s+into|update\s[^;]*\mset|delete\s+from|exception\s+when)\M$r$),
            EXISTS (SELECT FROM code WHERE text ~* $r$\m(raise|assert)\M$r$),
            EXISTS (SELECT FROM uses WHERE origin = 'check')
        """#

    /// The time may get into a unique key.
    private let isInKey: Bool
    /// Another trigger or a rule uses it.
    private let isInCode: Bool
    private let isUsed: Bool
    /// A trigger, a rule or a function looks at stored rows.
    private let codeReads: Bool
    /// One may skip or overwrite a row, which the statement's count does not show.
    private let codeHidesCollisions: Bool
    /// One reads, writes or raises an error.
    private let codeMayRefuse: Bool
    private let isInCheck: Bool

    /// - Parameter rows: the result of ``query``. What it does not deny counts as true.
    init(_ rows: [[String]]) {
        func fact(_ column: Int) -> Bool { rows.first?.dropFirst(column).first != "f" }
        isInKey = fact(0)
        isInCode = fact(1)
        isUsed = fact(2)
        codeReads = fact(3)
        codeHidesCollisions = fact(3) && fact(4) || fact(5)
        codeMayRefuse = (3...6).contains(where: fact)
        isInCheck = fact(7)
    }

    /// Whether a constraint or a function may refuse a row only because it shares its transaction.
    func mayRefuse(_ statement: SQLTemplate) -> Bool {
        // The statement's time is later than the `now()` with which they may compare it.
        if statement.batchSQL != statement.sql, codeMayRefuse || isInCode || isInCheck { return true }
        return isInKey || isUsed && (codeMayRefuse || !statement.tokens.isPlainInsert)
    }

    /// Whether rows that have run in one transaction without an error may have displaced each other.
    /// - Parameter hasUnaffected: an execution has affected no row.
    func mayHaveCollided(_ statement: SQLTokens, hasUnaffected: Bool) -> Bool {
        if isInKey || isInCode, codeHidesCollisions { return true }
        // A plain INSERT shows each collision by an error or by its count, so it may give the column its own value.
        if isInKey, !statement.isPlainInsert { return true }
        guard hasUnaffected, statement.inserts else { return false }
        // An upsert or a trigger may compare the times, to keep one of the rows.
        return isInKey || isInCode && codeReads || isUsed && !statement.isPlainInsert
    }
}
