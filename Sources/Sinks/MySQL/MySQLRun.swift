import Buffers
import MySQL

/// Stores a job's rows in order, up to the first refusal that it cannot skip. Confined to the worker's thread.
///
/// The rows share one transaction if it can be rolled back. That is done after any statement that is not a plain success, and the
/// transaction is repeated with smaller statements. After a refusal that may be skipped, it is repeated with a pipelined
/// statement for each row, and the next job begins that way.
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
        var maySkip = count > 1 && database.mayPipeline
        var plan = makePlan(count, skipsRefusals: maySkip && exchange(&database.expectsRefusals, with: false))
        var refusal: MySQLRefusal?
        var results: [MySQLReport.RowResult] = []
        while let (index, problem, isCostly) = try execute(plan, results: &results) {
            try database.rollBack()
            guard database.table.canRollBack else { return try runSeparately(count) }
            let (rows, end) = (plan.statements[index], plan.statements.last?.upperBound ?? 0)
            if plan.skipsRefusals { maySkip = false }
            if maySkip, let problem, report.skippable(problem, of: rows, in: job, database.table) != nil {
                plan = makePlan(end, skipsRefusals: true)
            } else if plan.skipsRefusals, problem == nil {
                plan = makePlan(end, skipsRefusals: false)
            } else if rows.count > 1 {
                plan.split(index, isCostly: isCostly)
            } else {
                refusal = problem
                plan.end(before: index)
            }
        }
        guard !results.isEmpty else { return refusal }
        if !plan.skipsRefusals { try database.checkWritable() }
        try finish(results)
        return refusal
    }

    /// Nothing that has run is repeated. A procedure could also roll back the rows before its own without a sign.
    private func runSeparately(_ count: Int) throws(MySQLError) -> MySQLRefusal? {
        var next = 0
        while next < count, next == 0 || !report.isInterrupted {
            try database.checkWritable()
            try report.beginStep(isCommit: false)
            let open = try database.executeEach(next..<count, of: job) { isUnaffected in
                report.confirm([.success(isUnaffected)])
                next += 1
            }
            switch open.first {
            case nil: break
            case .stored(let isUnaffected):
                try finish([.success(isUnaffected)])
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
    private func execute(_ plan: MySQLPlan, results: inout [MySQLReport.RowResult]) throws(MySQLError)
        -> (Int, MySQLRefusal?, Bool)?
    {
        results.removeAll(keepingCapacity: true)
        var index = 0
        while index < plan.statements.count {
            try report.beginStep(isCommit: false)
            let rows = plan.statements[index]
            let answers =
                if plan.skipsRefusals {
                    try database.pipeline(plan.statements.indices, of: job) { () throws(MySQLError) in
                        try report.beginStep(isCommit: false)
                    }
                } else if rows.count > 1 {
                    [try database.execute(rows, of: job)]
                } else {
                    try database.executeEach(plan.singleRows(from: index), of: job)
                }
            for answer in answers {
                switch answer {
                case .stored(let isUnaffected): results += repeatElement(.success(isUnaffected), count: rows.count)
                case .unclear(let areMany): return (index, nil, areMany)
                case .refused(let refusal):
                    guard plan.skipsRefusals,
                        let error = report.skippable(refusal, of: plan.statements[index], in: job, database.table)
                    else { return (index, refusal, refusal.tookLong) }
                    results.append(.failure(error))
                    database.expectsRefusals = true
                }
                index += 1
            }
        }
        return nil
    }

    /// The commit is sent only after the last result, so a transaction that has timed out is rolled back.
    private func finish(_ results: [MySQLReport.RowResult]) throws(MySQLError) {
        try report.beginStep(isCommit: true)
        try database.commit()
        report.confirm(results)
    }

    private func makePlan(_ count: Int, skipsRefusals: Bool) -> MySQLPlan {
        guard let tuple = statement.shape.tuple, database.table.allowsSharing, !skipsRefusals else {
            var plan = MySQLPlan(count: count, maxRows: 1) { _ in true }
            plan.skipsRefusals = skipsRefusals
            return plan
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
