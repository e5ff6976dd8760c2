import MySQL

/// Stores a job's rows in order, up to the first that is refused. Confined to the worker's thread.
///
/// The rows share one transaction if it can be rolled back. That is done after any statement that is not a plain success, and the
/// transaction is repeated with smaller statements. So nothing depends on how much the server undoes by itself after an error.
struct MySQLRun {
    let job: MySQLJob
    let statement: MySQLTemplate
    let database: MySQLDatabase
    let report: MySQLReport

    /// - Returns: the refusal of the row after those that it has reported.
    func run() throws(MySQLError) -> MySQLRefusal? {
        try database.refresh(atOnce: job.rowCount == 0)
        let count = (0..<job.rowCount).first { bytes(of: $0..<$0 + 1) > database.maxPacketBytes } ?? job.rowCount
        if count == 0 {
            try database.checkWritable()
            try database.rollBack()
        } else if let refusal = database.table.canRollBack ? try runTogether(count) : try runSeparately(count) {
            return refusal
        }
        guard count < job.rowCount, count == 0 || !report.isInterrupted else { return nil }
        return .tooLarge(bytes: bytes(of: count..<count + 1), limit: database.maxPacketBytes)
    }

    private func runTogether(_ count: Int) throws(MySQLError) -> MySQLRefusal? {
        var plan = makePlan(count)
        var refusal: MySQLRefusal?
        var unaffected: [Bool] = []
        while let (index, problem, isCostly) = try execute(plan, unaffected: &unaffected) {
            try database.rollBack()
            guard database.table.canRollBack else { return try runSeparately(count) }
            if plan.statements[index].count > 1 {
                plan.split(index, isCostly: isCostly)
            } else {
                refusal = problem
                plan.end(before: index)
            }
        }
        guard !unaffected.isEmpty else { return refusal }
        try database.checkWritable()
        try finish(unaffected)
        return refusal
    }

    /// Nothing that has run is repeated. A procedure could also roll back the rows before its own without a sign.
    private func runSeparately(_ count: Int) throws(MySQLError) -> MySQLRefusal? {
        guard !job.isTrial else { throw MySQLError(.connection, "the table no longer has transactions") }
        var next = 0
        while next < count, next == 0 || !report.isInterrupted {
            try database.checkWritable()
            try report.beginStep(isCommit: false)
            let open = try database.executeEach(next..<count, of: job) { isUnaffected in
                report.confirm([isUnaffected])
                next += 1
            }
            switch open.first {
            case nil: break
            case .stored(let isUnaffected):
                try finish([isUnaffected])
                next += 1
            case .unclear: preconditionFailure("One row's result is its own.")
            case .refused(.warning(let warning, let isUndone)):
                return .warning(warning, isUndone: try database.rollBack() && isUndone)
            case .refused(let refusal):
                try database.rollBack()
                return refusal
            }
        }
        return nil
    }

    /// - Returns: the first statement that is not a plain success, its refusal if it has one, and whether its rows are to run
    ///   one by one.
    private func execute(_ plan: MySQLPlan, unaffected: inout [Bool]) throws(MySQLError) -> (Int, MySQLRefusal?, Bool)?
    {
        unaffected.removeAll(keepingCapacity: true)
        var index = 0
        while index < plan.statements.count {
            try report.beginStep(isCommit: false)
            let rows = plan.statements[index]
            let results =
                rows.count > 1
                ? [try database.execute(rows, of: job)]
                : try database.executeEach(plan.singleRows(from: index), of: job)
            for result in results {
                switch result {
                case .stored(let isUnaffected): unaffected += repeatElement(isUnaffected, count: rows.count)
                case .unclear(let areMany): return (index, nil, areMany)
                case .refused(let refusal): return (index, refusal, refusal.tookLong)
                }
                index += 1
            }
        }
        return nil
    }

    /// The commit is sent only after the last result, so a transaction that has timed out is rolled back.
    private func finish(_ unaffected: [Bool]) throws(MySQLError) {
        try report.beginStep(isCommit: !job.isTrial)
        if job.isTrial { try database.rollBack() } else { try database.commit() }
        report.confirm(unaffected)
    }

    private func makePlan(_ count: Int) -> MySQLPlan {
        guard let tuple = statement.shape.tuple, database.table.allowsSharing else {
            return MySQLPlan(count: count, maxRows: 1) { _ in true }
        }
        let maxRows = min(MySQLPlan.maxRows, SQLScanner.maxParameters / max(1, statement.parameters.count))
        return MySQLPlan(count: count, maxRows: maxRows) { rows in
            let text = statement.sql.utf8.count + rows.count * (tuple.count + 1)
            return max(text, bytes(of: rows)) <= database.maxPacketBytes
        }
    }

    private func bytes(of rows: Range<Int>) -> Int { job.values.packetBytes(of: job.parameters(of: rows)) }
}

extension MySQLRefusal {
    fileprivate var tookLong: Bool {
        switch self {
        case .locked: true
        case .error(let error): error.kind == .timeout
        case .warning, .tooLarge: false
        }
    }
}
