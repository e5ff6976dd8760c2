package import Access
import MySQL
import PostgreSQL
import Redis

extension AccessCatalogue {
    /// Every type and function that Sluice has.
    package static let full = AccessCatalogue(
        passwordBackends: [
            HTTPAuthenticator.Options.self,
            DatabaseAuthenticator<PostgreSQLServer>.Options.self,
            DatabaseAuthenticator<MySQLServer>.Options.self,
            DatabaseAuthenticator<RedisServer>.Options.self,
        ],
        tokenAuthenticators: [TokenAuthenticator.Options.self],
        remoteSources: [
            HTTPAuthorizer.Options.self,
            DatabaseAuthorizer<PostgreSQLServer>.Options.self,
            DatabaseAuthorizer<MySQLServer>.Options.self,
            DatabaseAuthorizer<RedisServer>.Options.self,
        ],
        compileAttribute: AttributeExpression.variform)
}
