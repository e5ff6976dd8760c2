// The labels and hints of the keys of authenticators and authorizers, as in zh-fields.js, which has those that actions
// have too.

/** @type {Record<string, [label: string, hint: string]>} */
export default {
  "acl_claim_name: The claim with the rules.": ["规则所在的声明", "包含授权规则的声明（claim）。"],
  "algorithm: HS256, HS384, HS512 with a secret; RS256, RS384, RS512, ES256, ES384 with a public key.":
    ["签名算法", "HS256、HS384、HS512 使用密钥；RS256、RS384、RS512、ES256、ES384 使用公钥。"],
  "algorithm: The hash function; the Authentication Method is SCRAM-SHA-256 or SCRAM-SHA-512.":
    ["哈希算法", "对应的认证方法为 SCRAM-SHA-256 或 SCRAM-SHA-512。"],
  "block_size: The scrypt parameter r.": ["块大小", "scrypt 的参数 r。"],
  "body: Request fields with placeholders; sent as the query with `get`.":
    ["请求体", "请求的字段，可含占位符；使用 `get` 时作为查询参数发送。"],
  "cacertfile: A PEM file of the CAs that may sign the server's certificate.":
    ["CA 证书", "可签发服务器证书的 CA，PEM 格式。"],
  "certfile: A PEM file of the client certificate.": ["客户端证书", "客户端证书，PEM 格式。"],
  "cmd: `HGETALL` and a key. A field is a topic, and its value `publish`, `subscribe`, `all` or a JSON rule.":
    ["命令", "`HGETALL` 加一个键。字段是主题，其值为 `publish`、`subscribe`、`all` 或一条 JSON 规则。"],
  "cmd: `HMGET` or `HGET`, a key, and `password_hash` or `password`; `salt` and `is_superuser` are optional.":
    ["命令", "`HMGET` 或 `HGET`、一个键，以及 `password_hash` 或 `password`；`salt` 和 `is_superuser` 可选。"],
  "compatibility_mode: `v4` reads EMQX 4's rules: the values 1, 2 and 3, and `%u` and `%c` in `cmd` and in topics.":
    ["兼容模式", "`v4` 读取 EMQX 4 的规则：值 1、2、3，以及 `cmd` 和主题中的 `%u`、`%c`。"],
  "disconnect_after_expire: Whether the client is disconnected when its token expires; if not, it loses the token's permissions.":
    ["过期后断开连接", "令牌过期时是否断开客户端；若不断开，客户端将失去令牌授予的权限。"],
  "dk_length: The pbkdf2 key length in bytes.": ["密钥长度", "pbkdf2 的密钥长度，单位为字节。"],
  "enable: Whether TLS is used. Any other key of `ssl` implies it, and https always uses it.": [
    "启用 TLS",
    "是否使用 TLS。`ssl` 下的任何其他键都会启用它，https 则始终使用 TLS。",
  ],
  "endpoint: The JWK set: a URL or a file.": ["JWKS 地址", "JWK 集的 URL 或文件。"],
  "exact_names: Whether a row grants access only if `column = ${name}` holds byte for byte, whatever the collation.":
    ["精确匹配名称", "是否仅当 `column = ${name}` 逐字节相等时才授予访问权限，而不受排序规则影响。"],
  "from: The field with the token.": ["JWT 来自于", "携带令牌的字段。"],
  "headers: Headers of the JWK set request.": ["请求头", "获取 JWK 集时发送的请求头。"],
  "headers: Request headers; may have placeholders.": ["请求头", "可含占位符。"],
  "iteration_count: Iterations for hashing new users' passwords.": ["迭代次数", "计算新用户密码哈希的迭代次数。"],
  "iterations: pbkdf2 iterations.": ["迭代次数", "pbkdf2 的迭代次数。"],
  "keep_token_as_username: With `from: username`: whether access rules, services and SQL rules see the token, as in EMQX, instead of its `sub`.":
    ["用户名保留为令牌", "使用 `from: username` 时，授权规则、外部服务和 SQL 规则是否像 EMQX 一样看到令牌本身，而不是其 `sub`。"],
  "keyfile: A PEM file of the client's private key.": ["客户端私钥", "客户端的私钥，PEM 格式。"],
  "mac_fun: The pbkdf2 digest.": ["伪随机函数", "pbkdf2 使用的摘要算法。"],
  "match_dollar: Whether a leading `+` or `#` in a row that allows also matches `$SYS/…`.":
    ["匹配 $ 主题", "允许规则开头的 `+` 或 `#` 是否也匹配 `$SYS/…`。"],
  "match_dollar: Whether a leading `+` or `#` in a row that allows also matches `$SYS/…`. In a row that denies, it always does.":
    ["匹配 $ 主题", "允许规则开头的 `+` 或 `#` 是否也匹配 `$SYS/…`。在拒绝规则中始终匹配。"],
  "match_dollar: Whether a leading `+` or `#` in an `acl.conf` rule that allows also matches `$SYS/…`.":
    ["匹配 $ 主题", "`acl.conf` 中允许规则开头的 `+` 或 `#` 是否也匹配 `$SYS/…`。"],
  "method: The HTTP method.": ["请求方式", "HTTP 方法。"],
  "name: The algorithm.": ["密码加密方式", "密码哈希所用的算法。"],
  "parallelism: scrypt's p.": ["并行度", "scrypt 的参数 p。"],
  "password_hash_algorithm: How passwords are hashed.": ["密码哈希", "计算密码哈希的方式。"],
  "path: A YAML file with \"rules\", or EMQX's `acl.conf`.": ["文件路径", "含 rules 的 YAML 文件，或 EMQX 的 `acl.conf`。"],
  "path: A file in mosquitto_passwd's format, or EMQX's CSV or JSON.":
    ["文件路径", "mosquitto_passwd 格式的文件，或 EMQX 的 CSV、JSON 文件。"],
  "pool_size: Maximum concurrent requests.": ["连接池大小", "最大并发请求数。"],
  "pool_size: Maximum connections, opened on demand.": ["连接池大小", "最大连接数，按需建立。"],
  "public_key: The key as PEM text, or the path of a PEM file.": ["公钥", "PEM 文本，或 PEM 文件的路径。"],
  "query: Rows must have `permission`, `action` and `topic`, and may have `qos` and `retain`.":
    ["SQL", "结果必须包含 `permission`、`action` 和 `topic`，还可包含 `qos` 和 `retain`。"],
  "query: The first row needs `password_hash` or `password`; `salt` and `is_superuser` are optional.":
    ["SQL", "结果的第一行需要 `password_hash` 或 `password`；`salt` 和 `is_superuser` 可选。"],
  "query_timeout: Query timeout, including the time spent queued and connecting.":
    ["查询超时", "包括排队和建立连接的时间。"],
  "refresh_interval: Refresh interval of the JWK set. An unknown `kid` triggers one at most every 10 s.":
    ["刷新间隔", "JWK 集的刷新间隔。遇到未知的 `kid` 时也会刷新，最多每 10 秒一次。"],
  "request_timeout: The timeout.": ["请求超时", "等待响应的最长时间。"],
  "rounds: The scrypt parameter N.": ["轮数", "scrypt 的参数 N。"],
  "rules: Inline rules: a list, or the text of an `acl.conf`.": ["规则", "规则列表，或 `acl.conf` 的文本。"],
  "salt_position: The position of the salt, for plain digests.": ["加盐方式", "盐的位置，用于普通摘要算法。"],
  "salt_rounds: The bcrypt cost factor.": ["成本因子", "bcrypt 的成本因子。"],
  "secret: The HMAC secret.": ["密钥", "HMAC 密钥。"],
  "secret_base64_encoded: The secret is Base64.": ["密钥使用 Base64 编码", "密钥是否为 Base64 编码。"],
  "ssl: TLS settings for the endpoint.": ["TLS", "访问 JWKS 地址的 TLS 设置。"],
  "ssl: TLS settings for the service.": ["TLS", "访问该服务的 TLS 设置。"],
  "url: An http:// or https:// URL; the path may have placeholders.":
    ["URL", "以 http:// 或 https:// 开头；路径可含占位符。"],
  "use_jwks: Whether the keys come from a JWK set.": ["使用 JWKS", "密钥是否来自 JWK 集。"],
  "user_id_type: The field that identifies a user.": ["账号类型", "用于识别用户的字段。"],
  "verify: Whether the server is verified.": ["验证服务器证书", "是否验证服务器的证书。"],
  "verify_claims: Claims and their required values; placeholders are allowed.":
    ["验证的声明", "声明及其必须具有的值，可含占位符。"],
  "verify_sub: Whether the user name must be the token's `sub`, unless `verify_claims` checks one of the two.":
    ["用户名须为 sub", "用户名是否必须等于令牌的 `sub`；`verify_claims` 已检查二者之一时不适用。"],
};
