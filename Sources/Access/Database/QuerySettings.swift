import ConfigSchema
import PostgreSQL

/// The keys that the PostgreSQL authenticator and authorization source share.
struct QuerySettings: Sendable {
    var server: PostgreSQLServer
    let query: String
    let poolSize: Int
    let timeout: Duration

    init(_ keys: KeySection, queryDoc: String) {
        server = PostgreSQLServer(keys)
        query = keys.declare("query", .nonEmptyString, .required, doc: queryDoc)
        poolSize = keys.declare("pool_size", .int(1...256), default: 8, doc: "Maximum connections, opened on demand.")
        timeout = keys.declare(
            "query_timeout", .duration(.milliseconds(10) ... .seconds(60)), default: .seconds(5), emqx: .absent,
            doc: "Query timeout, including the time spent queued and connecting.")
    }
}
