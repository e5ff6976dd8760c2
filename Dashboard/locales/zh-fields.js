// The labels and hints of the node's declared keys, in Simplified Chinese. An entry's key is `name: English hint`, so a
// hint that changes loses its translation, and test_forms.py fails.

/** @type {Record<string, [label: string, hint: string]>} */
export default {
  "access_key_id: The key's id.": ["访问密钥 ID", "密钥的 ID。"],
  "access_method: Whether the bucket is in the path or in the host name.":
    ["访问方式", "存储桶写在路径中还是主机名中。"],
  "actions: Where the selected rows go.": ["动作", "所选记录的去向。"],
  "allow_hosts: Public host names that may resolve to private addresses.":
    ["允许的主机", "允许解析到内网地址的公网主机名。"],
  "allow_topics: Filters for the topics of replies, which may have placeholders. They replace the authorization of Response Topics.":
    ["允许的主题", "回复主题的过滤器，可含占位符。它们会取代对响应主题的授权检查。"],
  "allow_unaffected: Raises no alarm when many rows have no effect.":
    ["允许无效果的记录", "即使大量记录没有产生效果，也不产生告警。"],
  "alpn: The ALPN protocol names to offer.": ["ALPN", "提供的 ALPN 协议名称。"],
  "audience: For servers that require it.": ["受众", "供要求此参数的服务器使用。"],
  "auth: Credentials.": ["认证", "登录凭据。"],
  "authentication: `none`, or the SASL credentials.": ["认证", "`none`，或 SASL 凭据。"],
  "basic: HTTP basic authentication.": ["基本认证", "HTTP 基本认证。"],
  "batch: Several rows in one write.": ["批量", "一次写入多条记录。"],
  "batch_size: Alias of batch.max_messages.": ["每批记录数", "batch.max_messages 的别名。"],
  "batch_time: Alias of batch.max_wait.": ["批量等待时间", "batch.max_wait 的别名。"],
  "bearer: A bearer token.": ["Bearer 令牌", "随请求发送的 Bearer 令牌。"],
  "body: A text template, or a mapping or list that becomes JSON; defaults to the whole row.":
    ["请求体", "文本模板，或会转为 JSON 的映射或列表；默认为整条记录。"],
  "bootstrap_hosts: host:port, separated by commas; the default port is 9092.":
    ["服务器列表", "host:port，用逗号分隔；默认端口为 9092。"],
  "bridge_mode: Announces a bridge in v3 and v4, as Mosquitto does. By default it is tried if a source needs it.":
    ["桥接模式", "在 v3 和 v4 中像 Mosquitto 一样声明自己是桥接。默认在数据源需要时尝试。"],
  "bucket: The bucket; it must already exist.": ["存储桶", "存储桶必须已经存在。"],
  "bucket: Version 2: the bucket's name.": ["存储桶", "版本 2：存储桶的名称。"],
  "buffer: The row queue.": ["缓冲区", "记录的队列。"],
  "cacertfile: PEM: the authorities to trust for token_url.":
    ["CA 证书文件", "PEM 格式；访问 token_url 时信任的 CA。"],
  "cacertfile: PEM: trusted CAs; defaults to the system's.":
    ["CA 证书文件", "PEM 格式的受信任 CA；默认使用系统的 CA。"],
  "certfile: PEM: the client certificate.": ["证书文件", "PEM 格式的客户端证书。"],
  "circuit_breaker: Backs off after repeated failures.": ["熔断", "连续失败后暂缓发送。"],
  "clean_start: For sources. Defaults to false, unlike EMQX, so that the broker queues messages during a failover.":
    ["清除会话", "用于数据源。与 EMQX 不同，默认为 false，以便远端 Broker 在故障转移期间保存消息。"],
  "clear_for: In version 2: how long a firing alarm has to be clear until it ends.":
    ["解除延时", "版本 2：已触发的告警恢复正常多久之后才解除。"],
  "condition: In version 2: the condition that has to hold. A message for which it is NULL changes nothing.":
    ["告警条件", "版本 2：需要持续成立的条件。条件为 NULL 的消息不改变状态。"],
  "clear: A condition; only a message that meets it ends a firing alarm.":
    ["解除条件", "条件；只有满足它的消息才能解除已触发的告警。"],
  "client_id: The client's id.": ["客户端 ID", "OAuth 客户端的 ID。"],
  "client_secret: The client's secret.": ["客户端密钥", "OAuth 客户端的密钥。"],
  "clientid: A fixed client id. Actions and sources with the same one share a connection.":
    ["客户端 ID", "固定的客户端 ID。ID 相同的动作和数据源共用一个连接。"],
  "clientid_prefix: The prefix of the client ids.": ["客户端 ID 前缀", "客户端 ID 的前缀。"],
  "command_template: The command and its arguments. Each item is a template for one argument.":
    ["命令模板", "命令及其参数。每一项是一个参数的模板。"],
  "compress: Compresses rotated files, and dated files whose period has passed.":
    ["压缩", "压缩已轮转的文件，以及所属时段已结束的按日期命名的文件。"],
  "compress: Request body compression.": ["压缩", "请求体的压缩方式。"],
  "compression: Compression of record batches.": ["压缩", "消息批次的压缩方式。"],
  "connect: Default: the connector's connect_timeout.":
    ["连接超时", "默认为连接器的 connect_timeout。"],
  "connect_timeout: Timeout for TCP and TLS setup.": ["连接超时", "建立 TCP 和 TLS 连接的超时时间。"],
  "connect_timeout: Timeout for TCP, TLS and login.": ["连接超时", "建立 TCP、TLS 连接和登录的超时时间。"],
  "connector: The name of a connector of the same type.": ["连接器", "同类型连接器的名称。"],
  "connector: The name of an s3 connector.": ["连接器", "S3 连接器的名称。"],
  "consume: Whether a message that the rule matches counts as received even if its topic has no subscribers.":
    ["视为已接收", "规则匹配的消息即使没有订阅者，是否也算已被接收。"],
  "copies: In a cluster, how many nodes have each file, including the one that wrote it; defaults to 2, with five core nodes to 3, and with seven to 4.":
    ["副本数", "集群中每个文件保存在多少个节点上（含写入它的节点）；默认为 2，五个核心节点时为 3，七个时为 4。"],
  "covers: Which form of a compressed body is signed; the standard scheme signs both by default.":
    ["签名范围", "对压缩请求体的哪种形式签名；standard 方案默认对两种形式都签名。"],
  "credentials_in: Whether the id and secret are sent with HTTP basic authentication or in the form body.":
    ["凭据位置", "ID 和密钥通过 HTTP 基本认证发送，还是放在表单中。"],
  "database: The database's name.": ["数据库", "数据库的名称。"],
  "database: The database's number.": ["数据库", "数据库的编号。"],
  "database: Version 1: the database's name.": ["数据库", "版本 1：数据库的名称。"],
  "dead_letter: ": ["死信去向", ""],
  "dead_letter: The actions that receive the dead letters, instead of the node's queue.":
    ["死信去向", "接收死信的动作，用来代替节点的死信队列。"],
  "deadband: A number changes only if it is further than this from the one that last passed; for all fields, or by field.":
    ["死区", "数值与上次通过的值相差超过此值才算变化；可对所有字段统一设置，也可按字段设置。"],
  "deliveries: Filters whose deliveries and acknowledgements are recorded.":
    ["记录投递", "记录这些过滤器所匹配消息的投递和确认。"],
  "description: Shown in the UI.": ["描述", "显示在界面中。"],
  "direct_dispatch: Whether to bypass rules and the retained message store.":
    ["直接派发", "是否绕过规则和保留消息存储。"],
  "emit_empty: Whether a known key gives a row for a window without messages.":
    ["输出空窗口", "已知的键在没有消息的窗口中是否也输出记录。"],
  "enable: Whether TLS is used. Any other key of `ssl` implies it, and https always uses it.": [
    "启用 TLS",
    "是否使用 TLS。`ssl` 下的任何其他键都会启用它，https 则始终使用 TLS。",
  ],
  "enable: Whether it is enabled.": ["启用", "是否启用。"],
  "enable: Whether the rule is enabled.": ["启用", "是否启用该规则。"],
  "envelope: A mapping or text around the rows of each request, with ${rows} in their place.":
    ["外层结构", "包在每个请求的记录之外的映射或文本，用 ${rows} 表示记录的位置。"],
  "errors: Whether failures are reported to the publisher too.": ["报告错误", "是否也向发布者报告失败。"],
  "events: Whether connections, subscriptions, denials and drops are recorded.":
    ["记录事件", "是否记录连接、订阅、拒绝和丢弃事件。"],
  "every: An older file is rotated.": ["轮转周期", "文件超过此时长时轮转。"],
  "failures: In a row; 0 disables.": ["失败次数", "连续失败的次数；0 表示不熔断。"],
  "fields: Fields of the row; paths such as a.b are allowed.":
    ["比较的字段", "记录中的字段；可以使用 a.b 这样的路径。"],
  "filepath: The file's path.": ["文件路径", "文件的路径。"],
  "folder: Directory in `archive/`; default: the action's name.":
    ["目录", "`archive/` 下的目录；默认为动作的名称。"],
  "follow_redirects: How many redirects within the same origin are followed.":
    ["重定向次数", "最多跟随多少次同源重定向。"],
  "for: How long other rows with the same key are held back after a row passes.":
    ["抑制时长", "一条记录通过后，抑制同一键其他记录的时长。"],
  "for: How long until the alarm fires: a duration, or an expression that gives one or its milliseconds.":
    ["持续时间", "多久之后触发告警：时长，或给出时长或毫秒数的表达式。"],
  "format: The line format; raw may contain line feeds.": ["格式", "每行的格式；raw 可以包含换行。"],
  "format: The request body format.": ["批量格式", "请求体的格式。"],
  "from: Template for the sender's client id; defaults to the rule's id.":
    ["发送者", "发送者客户端 ID 的模板；默认为规则 ID。"],
  "fsync: When lines are synced to disk.": ["同步到磁盘", "何时将行同步到磁盘。"],
  "grace: How long after its end a window stays open for late messages.":
    ["宽限时间", "窗口结束后，为迟到的消息继续开放多久。"],
  "headers: Header templates for all actions.": ["请求头", "所有动作共用的请求头模板。"],
  "headers: Header templates; they override the connector's.": ["请求头", "请求头模板；会覆盖连接器的同名请求头。"],
  "host: The service's host, such as s3.eu-west-1.amazonaws.com.":
    ["主机", "服务的主机名，例如 s3.eu-west-1.amazonaws.com。"],
  "http_version: auto uses HTTP/2 over TLS with libcurl 8.10 or later.":
    ["HTTP 版本", "libcurl 为 8.10 或更高版本时，auto 在 TLS 上使用 HTTP/2。"],
  "idempotency: Whether requests carry their delivery id.": ["幂等", "请求是否携带投递 ID。"],
  "idempotency_parameter: A query parameter that carries the request's delivery id.":
    ["幂等参数", "携带投递 ID 的查询参数。"],
  "inflight_window: Maximum concurrent requests.": ["并发请求数", "同时进行的请求数上限。"],
  "influxdb_type: The write API; defaults to version 2 if there is a bucket.":
    ["API 版本", "写入 API；填写了存储桶时默认为版本 2。"],
  "initial: The first retry delay.": ["首次间隔", "第一次重试前的等待时间。"],
  "jitter: How retry delays are randomised.": ["随机抖动", "如何将重试间隔随机化。"],
  "kafka_ext_headers: Additional headers.": ["附加消息头", "额外的消息头。"],
  "kafka_header_value_encode_mode: With json, text values are quoted too.":
    ["消息头编码", "选择 json 时，文本值也会加引号。"],
  "kafka_headers: A placeholder for an object, whose members become headers.":
    ["消息头", "一个表示对象的占位符，对象的成员会成为消息头。"],
  "keepalive: The keep alive interval; 0 disables it.": ["心跳间隔", "Keep Alive 间隔；0 表示关闭。"],
  "key: Template over the row; defaults to the event's client and topic.":
    ["键", "基于记录的模板；默认为事件的客户端和主题。"],
  "key: Template over the row; defaults to the event's topic, or to its client if it has no topic.":
    ["键", "基于记录的模板；默认为事件的主题，没有主题时为其客户端。"],
  "key: The key template; empty means no key.": ["消息键", "键的模板；留空表示没有键。"],
  "keyfile: PEM: its private key.": ["私钥文件", "PEM 格式的客户端私钥。"],
  "max: The maximum retry delay.": ["最大间隔", "重试间隔的上限。"],
  "max_age: A subscription begins no further back.": ["最长回溯时长", "订阅最多从这么久之前开始。"],
  "max_age: Files whose last row is older are deleted.": ["保留时长", "最后一条记录早于此时长的文件会被删除。"],
  "max_age: Files whose last write is older are deleted.": ["保留时长", "最后一次写入早于此时长的文件会被删除。"],
  "max_age: Older rows expire; by default none do, or after 1h with `reply`.":
    ["最长保留时间", "更早的记录会过期；默认不过期，设置了 `reply` 时为 1h。"],
  "max_attempts: Maximum attempts; buffer.max_age still applies.":
    ["最多尝试次数", "尝试次数的上限；buffer.max_age 仍然有效。"],
  "max_batch_bytes: Maximum size of one partition's batch, and so of one record.":
    ["批次大小上限", "单个分区一批消息的大小上限，也是单条消息的上限。"],
  "max_buffer_bytes: Alias of buffer.max_bytes.": ["缓冲区大小上限", "buffer.max_bytes 的别名。"],
  "max_bytes: By default, only its share of the budget limits a queue on disk, and 256MB one in memory.":
    ["大小上限", "默认情况下，磁盘上的队列只受其预算份额限制，内存中的队列为 256MB。"],
  "max_bytes: Maximum batch size.": ["每批大小上限", "一批的大小上限。"],
  "max_bytes: Maximum size of a node's own files.": ["总大小上限", "每个节点自身文件的总大小上限。"],
  "max_bytes: Of the response's body and of the reply's payload.":
    ["大小上限", "响应体和回复 Payload 的大小上限。"],
  "max_bytes: The maximum size of all keys' state; inputs that would exceed it are rejected.":
    ["大小上限", "所有键的状态的总大小上限；会超出上限的输入将被拒绝。"],
  "max_bytes: The oldest files are deleted while all files together are larger.":
    ["总大小上限", "所有文件的总大小超过此值时，删除最旧的文件。"],
  "max_file_number: Maximum files; the oldest is deleted.": ["文件数上限", "文件数量的上限；最旧的会被删除。"],
  "max_file_size: A larger file is rotated.": ["文件大小上限", "文件超过此大小时轮转。"],
  "max_files: Rotated files kept per path; 0 keeps all.":
    ["保留文件数", "每个路径保留多少个已轮转的文件；0 表示全部保留。"],
  "max_hops: How many times rules may republish one message.": ["重发布次数上限", "一条消息最多可被规则重发布多少次。"],
  "max_inflight: Maximum in-flight messages per connection; before v5 at most 20 with QoS 2.":
    ["飞行窗口", "每个连接上未确认消息数的上限；v5 之前的版本使用 QoS 2 时最多为 20。"],
  "max_keys: The maximum number of keys; inputs for further keys are rejected. By default only max_bytes limits them.":
    ["键数上限", "键的数量上限；更多键的输入会被拒绝。默认仅受 max_bytes 限制。"],
  "max_keys: The number of keys beyond which the oldest is evicted. By default only state.max_bytes limits them.":
    ["键数上限", "键的数量超过此值后淘汰最旧的键。默认仅受 state.max_bytes 限制。"],
  "max_messages: 1 disables batching.": ["每批记录数", "1 表示不使用批量。"],
  "max_open_files: Maximum open files; the least recently used is closed first.":
    ["打开文件数上限", "同时打开的文件数上限；最久未使用的先关闭。"],
  "max_packet_size: The broker's limit. A larger message is not sent, and becomes a dead letter.":
    ["报文大小上限", "远端 Broker 的限制。更大的消息不会发送，而是成为死信。"],
  "max_queue_bytes: The maximum size of the inputs queued for the rule's state.":
    ["队列大小上限", "排队等待进入规则状态的输入的大小上限。"],
  "max_readers: Maximum number of subscriptions that read it on one node.":
    ["订阅数上限", "每个节点上读取此消息流的订阅数上限。"],
  "max_retry_after: The maximum delay that Retry-After may set.":
    ["Retry-After 上限", "Retry-After 可以设置的最长间隔。"],
  "max_values: The maximum number of one key's values in a sliding window, a distinct count, a percentile or collect.":
    ["值数上限", "滑动窗口、去重计数、百分位数或 collect 中，每个键的值的数量上限。"],
  "max_wait: Maximum wait for a batch to fill.": ["最长等待时间", "等待凑满一批的最长时间。"],
  "mechanism: The SASL mechanism.": ["认证机制", "SASL 机制。"],
  "message: The record.": ["消息", "Kafka 消息。"],
  "metadata: Accepted for EMQX compatibility; the dashboard writes it.":
    ["元数据", "为兼容 EMQX 而保留；由 Dashboard 写入。"],
  "method: The HTTP method, in lower or upper case.": ["请求方法", "HTTP 方法，大小写均可。"],
  "min_free: With less free space, files are deleted early; defaults to 5% of the disk, within 32MB to 1GB.":
    ["最小剩余空间", "剩余空间低于此值时提前删除文件；默认为磁盘的 5%，介于 32MB 和 1GB 之间。"],
  "mode: Where rows are queued; default: disk.": ["存储位置", "记录在何处排队；默认为 disk。"],
  "mqtt_properties: Templates, keyed by MQTT property name.": ["MQTT 属性", "模板，以 MQTT 属性名为键。"],
  "multiplier: The backoff factor.": ["退避倍数", "每次重试间隔增长的倍数。"],
  "name: Names an inline action, so that its queued rows follow it through any edit.":
    ["名称", "为内联动作命名，使排队的记录在任何修改之后仍跟随它。"],
  "name: Shown in the UI.": ["显示名称", "显示在界面中。"],
  "no_local: Lets the connector's actions publish to the same topics without an echo.":
    ["不接收自己的消息", "使该连接器的动作可以发布到相同的主题，而不会收到回传。"],
  "oauth2: The client credentials grant.": ["OAuth 2", "客户端凭据授权。"],
  "on_auth_error: For 401 and 403.": ["认证错误时", "适用于 401 和 403。"],
  "on_change: A row passes when one of these fields differs from the last row that passed for its key.":
    ["仅在变化时", "任一字段与同一键上一条通过的记录不同时，记录才通过。"],
  "on_error: What happens to an event for which the SQL raises an error.":
    ["出错时", "SQL 执行出错时如何处理该事件。"],
  "on_full: `refuse` rejects QoS 1 and 2 messages, and `block` slows publishers down.":
    ["写满时", "`refuse` 会拒绝 QoS 1 和 2 消息，`block` 会对发布者施加背压。"],
  "on_missing: In version 1: whether a comparison with a value that the message lacks keeps its last result, or is false.":
    ["值缺失时", "版本 1：消息缺少所比较的值时，比较是沿用上次的结果，还是视为不成立。"],
  "on_network_error: Retries refused, reset and timed-out connections.":
    ["网络错误时重试", "连接被拒绝、被重置或超时后重试。"],
  "on_status: HTTP statuses that are retried; unless it is set, also 404, 405 and redirects.":
    ["重试的状态码", "需要重试的 HTTP 状态码；未设置时还包括 404、405 和重定向。"],
  "on_unavailable: Whether QoS 1 and 2 messages are refused or skip the rule while its inputs cannot be stored.":
    ["不可用时", "输入无法存储时，QoS 1 和 2 的消息是被拒绝，还是跳过该规则。"],
  "online_payload: Published to the topic at each connection. With it, a graceful stop publishes the will too.":
    ["上线消息", "每次连接时发布到该主题。设置后，正常停止时也会发布遗嘱消息。"],
  "open_for: Maximum time open.": ["熔断时长", "熔断的最长时间。"],
  "order: Which rows are delivered in order.": ["顺序", "哪些记录按顺序投递。"],
  "order_key: The key template for `order: key`.": ["顺序键", "`order: key` 所用的键模板。"],
  "org: Version 2: the organization's name.": ["组织", "版本 2：组织的名称。"],
  "parameters: The command.": ["参数", "执行的命令。"],
  "parameters: The line.": ["参数", "写入的行。"],
  "parameters: The message.": ["参数", "发布的消息。"],
  "parameters: The points.": ["参数", "写入的数据点。"],
  "parameters: The records.": ["参数", "写入 Kafka 的消息。"],
  "parameters: The request.": ["参数", "发送的请求。"],
  "parameters: The server and the login.": ["参数", "服务器和登录信息。"],
  "parameters: The statement.": ["参数", "执行的语句。"],
  "parameters: The subscription.": ["参数", "订阅的设置。"],
  "parameters: The write API, the database or bucket, and the credentials.":
    ["参数", "写入 API、数据库或存储桶，以及凭据。"],
  "partition_count_refresh_interval: How soon new partitions are used.": ["分区数刷新间隔", "多久之后开始使用新分区。"],
  "partition_strategy: Defaults to key_dispatch, unlike EMQX, because Kafka keeps order only within a partition.":
    ["分区策略", "与 EMQX 不同，默认为 key_dispatch，因为 Kafka 只在分区内保证顺序。"],
  "password: Password.": ["密码", "登录的密码。"],
  "password: The role's password.": ["密码", "该角色的密码。"],
  "password: The user's or the server's password.": ["密码", "用户或服务器的密码。"],
  "password: The user's password.": ["密码", "用户的密码。"],
  "password: Version 1: the user's password.": ["密码", "版本 1：用户的密码。"],
  "path: A template with strftime codes (event time) and `${field}` parts; files stay under its constant prefix.":
    ["文件路径", "模板，可含 strftime 代码（事件时间）和 `${field}`；文件始终位于其固定前缀之下。"],
  "path: Template, appended to the connector's URL.": ["路径", "模板，追加在连接器的 URL 之后。"],
  "payload: A text template, or a mapping or list that becomes JSON; defaults to the response's body.":
    ["Payload", "文本模板，或会转为 JSON 的映射或列表；默认为响应体。"],
  "payload: A text template, or a mapping or list that becomes JSON; defaults to the whole row.":
    ["Payload", "文本模板，或会转为 JSON 的映射或列表；默认为整条记录。"],
  "payload: A text, or a mapping or list that becomes JSON.":
    ["Payload", "文本，或会转为 JSON 的映射或列表。"],
  "payload: Fields of a JSON or typed payload, at any depth.":
    ["Payload 字段", "JSON 或已声明格式的 Payload 中任意层级的字段。"],
  "payload: A template. `${.}` sends the whole row, and so does an empty text in a rule file. By default the row's column `payload` is sent; without that column, version 2 sends the whole row.":
    ["Payload", "模板；`${.}` 表示整条记录，规则文件中的空文本也是如此。不填则发送 `payload` 列；在版本 2 中，没有该列时发送整条记录。"],
  "payload_encoding: How the payload is encoded in JSON; auto uses base64 for a payload that is not UTF-8, and marks it; decoded writes the value that it stands for.":
    ["Payload 编码", "Payload 在 JSON 中的编码方式；auto 对非 UTF-8 的 Payload 使用 base64 并加以标记；decoded 写入解码后的值。"],
  "pool_size: Maximum HTTP/1.1 connections per action, over all senders of its replicated rows.":
    ["连接池大小", "每个动作的 HTTP/1.1 连接数上限，按其复制记录的所有发送节点合计。"],
  "port: The service's port.": ["端口", "服务的端口。"],
  "precision: The unit of the timestamps in write_syntax. With `s`, the message's time is cut to seconds.":
    ["时间精度", "write_syntax 中时间戳的单位。选择 `s` 时，消息的时间会截断到秒。"],
  "prefix: The key prefix of the objects in the bucket.": ["对象前缀", "存储桶中对象键的前缀。"],
  "previous_secret: A second secret, used during rotation.": ["旧密钥", "轮换期间使用的第二个密钥。"],
  "proto_ver: auto uses v5, or v4 (MQTT 3.1.1) at a broker without it. Only with v5 can a broker refuse a single message.":
    ["协议版本", "auto 使用 v5；对方 Broker 不支持时使用 v4（MQTT 3.1.1）。只有使用 v5 时，Broker 才能拒绝单条消息。"],
  "proxy: An HTTP proxy: `http://host:port`, optionally with `user:password@`.":
    ["代理", "HTTP 代理：`http://host:port`，可带 `user:password@`。"],
  "proxy: http:// or socks5h:// URL.": ["代理", "http:// 或 socks5h:// URL。"],
  "qos: The QoS of the subscription; 2 counts as 1, with a warning.": ["QoS", "订阅的 QoS；2 按 1 处理，并给出警告。"],
  "qos: Defaults to the QoS of the causing message, and to 1 for events and stateful results.":
    ["QoS", "默认为触发它的消息的 QoS；事件和有状态规则的结果默认为 1。"],
  "qos: 0, 1 or 2.": ["QoS", "0、1 或 2。"],
  "qos: 0, 1, 2 or a template; a missing value is 1.": ["QoS", "0、1、2 或模板；值缺失时为 1。"],
  "qos: Of the reply.": ["QoS", "回复的 QoS。"],
  "rate: Such as 10/s: up to 10 at once, 10 a second on average.":
    ["速率", "例如 10/s：最多一次 10 条，平均每秒 10 条。"],
  "rate_limit: Maximum request rate: in total for replicated rows, and otherwise per node.":
    ["速率限制", "请求速率的上限：复制的记录按总量计，其余按每个节点计。"],
  "redact: Fields removed before a row is stored. A list applies to both payload fields and user properties.":
    ["脱敏", "存储记录前移除的字段。写成列表时，同时适用于 Payload 字段和用户属性。"],
  "redis_type: `sentinel` if that key is set, else `single`. Redis Cluster is not supported.":
    ["部署模式", "设置了 `sentinel` 时默认为哨兵模式，否则为 `single`。不支持 Redis Cluster。"],
  "region: The region used to sign requests.": ["区域", "为请求签名所用的区域。"],
  "repeat: How often a firing alarm gives its row again.": ["重复间隔", "已触发的告警每隔多久再次输出记录。"],
  "replicate: Whether the core nodes of a cluster replicate a disk buffer.": ["复制", "集群的核心节点是否复制磁盘缓冲区。"],
  "reply: Publishes the response, by default to the message's Response Topic.":
    ["回复", "发布响应，默认发到消息的响应主题。"],
  "request_timeout: Request timeout, in addition to the transfer time.":
    ["请求超时", "请求的超时时间，不含传输数据所需的时间。"],
  "required_acks: Which replicas must acknowledge a record.": ["确认级别", "哪些副本必须确认消息。"],
  "resolve: Whether a row is also emitted when the alarm resolves.": ["恢复时通知", "告警解除时是否也输出一条记录。"],
  "resource_opts: EMQX aliases.": ["资源选项", "EMQX 的别名。"],
  "respect_retry_after: Whether the server's Retry-After header sets the delay.":
    ["遵循 Retry-After", "是否按服务器的 Retry-After 响应头确定间隔。"],
  "retain: A reply that reports an error is never retained.": ["保留消息", "报告错误的回复不会被保留。"],
  "retain: Whether the broker retains it.": ["保留消息", "Broker 是否保留该消息。"],
  "retain: false when missing.": ["保留消息", "值缺失时为 false。"],
  "retain: true, false or a template; a missing value is false.":
    ["保留消息", "true、false 或模板；值缺失时为 false。"],
  "retention: When old files are deleted.": ["保留策略", "何时删除旧文件。"],
  "retention: When the oldest files are deleted.": ["保留策略", "何时删除最旧的文件。"],
  "retry: When a delivery is retried.": ["重试", "何时重试投递。"],
  "retry_when: A condition like success_when that marks an error as passing: the rows wait until it ends.":
    ["重试条件", "写法同 success_when，用于标记暂时性的错误：记录会一直等待，直到错误消除。"],
  "revise: For how long after it has closed a window takes late messages, and gives a revised row. It needs time.":
    ["修订期", "窗口关闭后多久之内仍接收迟到的消息，并输出修订后的记录。需要设置 time。"],
  "rotate: When a file is rotated before the end of the hour.": ["文件轮转", "在整点之前何时轮转文件。"],
  "rotate: When a file is rotated.": ["文件轮转", "何时轮转文件。"],
  "row_timeout: A row that keeps failing this long while other rows are accepted becomes a dead letter.":
    ["失败记录的超时", "其他记录能够投递时，持续失败达到此时长的记录会成为死信。"],
  "sample: The fraction of matches that pass.": ["采样比例", "匹配的消息中通过的比例。"],
  "scheme: Standard Webhooks, GitHub's, or that of a DingTalk or Feishu robot.":
    ["签名方式", "Standard Webhooks、GitHub，或钉钉、飞书机器人的签名方式。"],
  "scope: Scopes, separated by spaces.": ["权限范围", "多个范围用空格分隔。"],
  "scope: With node, on_change, suppress and throttle decide on each node, in memory, and store no rows.":
    ["范围", "选择 node 时，on_change、suppress 和 throttle 在各节点的内存中分别判断，不存储记录。"],
  "secret: whsec_ and base64, or any text.": ["签名密钥", "whsec_ 加 base64，或任意文本。"],
  "secret_access_key: The secret key.": ["私有访问密钥", "与该 ID 对应的密钥。"],
  "senders: How many core nodes send replicated rows; `auto` uses all while one does not keep up.":
    ["发送节点数", "由多少个核心节点发送复制的记录；`auto` 表示单个节点处理不过来时使用全部核心节点。"],
  "sentinel: For Sentinel: the name of the primary.": ["主节点名称", "用于哨兵模式：主节点的名称。"],
  "sentinel_password: The sentinels' own password, if it is not `password`.":
    ["哨兵密码", "哨兵自己的密码；与 `password` 不同时填写。"],
  "sentinel_username: The sentinels' own ACL user.": ["哨兵用户名", "哨兵自己的 ACL 用户。"],
  "server: For a single server: the host, and the port unless it is 6379.":
    ["服务器地址", "用于单机模式：主机；端口不是 6379 时需写明。"],
  "server: The host, and the port unless it is 3306.": ["服务器地址", "主机；端口不是 3306 时需写明。"],
  "server: The host, and the port unless it is 5432. Of several, the writable one is used.":
    ["服务器地址", "主机；端口不是 5432 时需写明。填写多个时，使用可写的那一个。"],
  "server: `host`, `host:port`, or a URL with `mqtt://`, `mqtts://`, `ws://` or `wss://`.":
    ["服务器地址", "`host`、`host:port`，或以 `mqtt://`、`mqtts://`、`ws://`、`wss://` 开头的 URL。"],
  "server: host:port, or a URL. The default port is 8086, and 443 with https://.":
    ["服务器地址", "host:port 或 URL。默认端口为 8086，使用 https:// 时为 443。"],
  "server_name_indication: The name that is sent and verified. `auto` is the host; `disable` sends none.":
    ["SNI", "发送并校验的名称。`auto` 表示主机名；`disable` 表示不发送。"],
  "server_name_indication: `auto` or the server's host; both mean the same.":
    ["SNI", "`auto` 或服务器的主机名，二者含义相同。"],
  "servers: For Sentinel: each sentinel's host:port, in a list or separated by commas.":
    ["哨兵地址", "用于哨兵模式：每个哨兵的 host:port，写成列表或用逗号分隔。"],
  "sign: Signs each request with HMAC-SHA256.": ["签名", "用 HMAC-SHA256 为每个请求签名。"],
  "silent: Emits a row when a key has had no rows for a period.":
    ["无数据告警", "某个键在一段时间内没有记录时，输出一条记录。"],
  "size: A larger file is rotated.": ["文件大小上限", "文件超过此大小时轮转。"],
  "size: Maximum size of a file's uncompressed rows.": ["文件大小上限", "单个文件中记录未压缩时的大小上限。"],
  "skip_after: A row that fails this often while other rows of its destination are delivered becomes a dead letter.":
    ["跳过前的失败次数", "同一目标的其他记录能够投递时，失败达到此次数的记录会成为死信。"],
  "sql: One statement; placeholders become its parameters.": ["SQL 语句", "一条语句；占位符会成为它的参数。"],
  "sql: The statement; a literal block (|) makes error columns exact.":
    ["SQL", "规则的语句；写成字面块时，错误的列号才准确。"],
  "ssl: TLS settings for the server.": ["TLS", "连接服务器的 TLS 设置。"],
  "state: The scope and the limits of the rule's state.": ["状态", "规则状态的范围和上限。"],
  "stream: Lets clients subscribe to its messages, as `$stream/<name>/<filter>`.":
    ["消息流", "允许客户端通过 `$stream/<name>/<filter>` 订阅其中的消息。"],
  "strict: Refuses a row that the server would change to fit. Otherwise the server's sql_mode applies.":
    ["严格模式", "拒绝那些需要服务器改动取值才能写入的记录。关闭后按服务器的 sql_mode 处理。"],
  "success_status: Statuses that count as delivered.": ["成功状态码", "视为投递成功的状态码。"],
  "success_when: A condition on status, headers and body that a response must meet to count as delivered.":
    ["成功条件", "关于 status、headers 和 body 的条件；响应满足它才算投递成功。"],
  "suppress: After a row passes, holds back other rows with its key for a period.":
    ["抑制重复", "一条记录通过后，在一段时间内抑制同一键的其他记录。"],
  "sustained: Emits a row when WHERE has stayed true for a key for a period.":
    ["条件持续告警", "某个键的 WHERE 条件持续成立一段时间时，输出一条记录。"],
  "table: The table whose keys are watched, including those that have never sent a message.":
    ["查找表", "监视此表中的键，包括从未发送过消息的键。"],
  "tags: Tags for searching.": ["标签", "用于搜索的标签。"],
  "template: The line template; defaults to the whole row as JSON.":
    ["行模板", "每行的模板；默认为整条记录的 JSON。"],
  "templates: How NULL is rendered; with `compat`, that depends on the placeholder's place.":
    ["缺失值", "模板如何输出 NULL；`compat` 表示取决于占位符所在的位置。"],
  "throttle: Limits the rate of rows for each key.": ["限流", "限制每个键的记录速率。"],
  "time: An expression for a message's time in milliseconds since 1970; defaults to its arrival time.":
    ["消息时间", "表达式，给出消息自 1970 年起的毫秒数；默认为到达时间。"],
  "timeout: How long a request may take.": ["超时", "一个请求最多可用多长时间。"],
  "timestamp: A template, in milliseconds; defaults to the event time.":
    ["时间戳", "模板，单位为毫秒；默认为事件时间。"],
  "timezone: The time zone of dates in the path.": ["时区", "路径中日期所用的时区。"],
  "timezone: The zone whose hours, days, weeks and months the windows follow; defaults to UTC.":
    ["时区", "窗口按此时区划分小时、日、周和月；默认为 UTC。"],
  "token: Version 2: an API token that may write to the bucket.":
    ["令牌", "版本 2：有权写入该存储桶的 API 令牌。"],
  "token_url: The token endpoint.": ["令牌 URL", "获取令牌的端点。"],
  "topic: Template over the selected row.": ["主题", "基于所选记录的模板。"],
  "topic: Template.": ["主题", "模板。"],
  "topic: Template; defaults to the message's Response Topic.": ["主题", "模板；默认为消息的响应主题。"],
  "topic: The topic filter on the remote broker.": ["主题", "远端 Broker 上的主题过滤器。"],
  "topic: The topic on the remote broker.": ["主题", "远端 Broker 上的主题。"],
  "total: Request timeout.": ["请求超时", "整个请求的超时时间。"],
  "transport_options: TLS and timeouts. TLS is on by default for port 443.":
    ["传输选项", "TLS 和超时。端口为 443 时默认启用 TLS。"],
  "trigger: Topic filters and `$events/…`; `all` is every message.":
    ["触发条件", "主题过滤器和 `$events/…`；`all` 表示所有消息。"],
  "ttl: The time after which an idle key is evicted. Unless it is set, alerts, totals and latest values stay.":
    ["空闲过期时间", "键空闲多久后被清除。未设置时，告警、累计值和最新值会一直保留。"],
  'undefined_as: Missing values in JSON: the string "undefined", as in EMQX, or null.':
    ["缺失值的写法", 'JSON 中缺失的值：与 EMQX 一样写成字符串 "undefined"，或写成 null。'],
  "upload: Uploads finished files to S3.": ["上传到 S3", "将写完的文件上传到 S3。"],
  "url: scheme://host[:port][/base]": ["URL", "格式为 scheme://host[:port][/base]。"],
  "user_properties: A template that produces an object.": ["用户属性", "生成对象的模板。"],
  "user_properties: A template that produces an object; `${pub_props.'User-Property'}` copies the event's.":
    ["用户属性", "生成对象的模板；`${pub_props.'User-Property'}` 会复制事件的用户属性。"],
  "user_properties: MQTT 5 user properties.": ["用户属性", "MQTT 5 用户属性。"],
  "username: The ACL user to log in as.": ["用户名", "登录所用的 ACL 用户。"],
  "username: The role to log in as.": ["用户名", "登录所用的角色。"],
  "username: The user name.": ["用户名", "登录的用户名。"],
  "username: The user to log in as.": ["用户名", "登录所用的用户。"],
  "username: User.": ["用户名", "登录的用户。"],
  "username: Version 1: the user name.": ["用户名", "版本 1：用户名。"],
  "value: A text template, or a mapping or list that becomes JSON; defaults to the whole row.":
    ["消息值", "文本模板，或会转为 JSON 的映射或列表；默认为整条记录。"],
  "verify: Unlike EMQX, verifies by default.": ["校验证书", "与 EMQX 不同，默认校验。"],
  "wait_for_replicas: With Sentinel, a row is delivered only when the working replicas have it.":
    ["等待副本", "使用 Sentinel 时，可用的副本都收到后，记录才算投递成功。"],
  "when: In version 1: a condition; the alarm ignores the messages that fail it.":
    ["前提条件", "版本 1：条件；告警会忽略不满足它的消息。"],
  "will: The message that the remote broker publishes when the connection is lost.":
    ["遗嘱消息", "连接断开时由远端 Broker 发布的消息。"],
  "window: The time source, the time zone and the other options of the statement's window.":
    ["窗口", "语句中窗口的时间来源、时区和其他选项。"],
  "write_syntax: Line protocol with placeholders; each line makes a point.":
    ["写入语句", "带占位符的行协议；每行生成一个数据点。"],
};
