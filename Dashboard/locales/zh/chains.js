// Texts of the screens for authenticators and authorizers.

export default {
  "A change applies at once on all nodes.": "更改会立即在所有节点上生效。",
  "A client that it accepts can log in, unless an authenticator before it refuses that client.":
    "它接受的客户端可以登录，除非排在它前面的认证器拒绝了该客户端。",
  "A new authenticator is asked last.": "新的认证器排在最后。",
  "A new authorizer is asked first.": "新的授权器排在最前。",
  Add: "添加",
  "Add an authenticator": "添加认证器",
  "Add an authorizer": "添加授权器",
  "Add {name}": "添加 {name}",
  "An authenticator checks a client's password, token or certificate.": "认证器检查客户端的密码、令牌或证书。",
  "An authorizer decides where a client may publish and subscribe.": "授权器决定客户端可以发布和订阅哪些主题。",
  "An authorizer after it may then allow what this one denies.": "此后，排在它后面的授权器可能允许原本被它拒绝的请求。",
  Authenticators: "认证器",
  "Authenticators of {listener}": "{listener} 的认证器",
  Authorizers: "授权器",
  "Built-in rules": "内置规则",
  "Built-in users": "内置用户",
  "Built-in users with SCRAM": "内置用户（SCRAM）",
  "Client certificate": "客户端证书",
  "Clients that it does not accept are refused.": "它不接受的客户端将被拒绝。",
  "Counted since the node started or the settings changed.": "自节点启动或设置更改以来的计数。",
  "Each type can be added once, and all are in use.": "每种类型只能添加一次，所有类型都已使用。",
  "HTTP service": "HTTP 服务",
  "I understand that this opens access.": "我明白此操作会放开访问限制。",
  "It has no rule for this request, and passes it on.": "它没有与此请求匹配的规则，请求将交给下一个授权器。",
  "It has no settings.": "它没有可配置的选项。",
  "It is defined in sluice.yaml, so it is read-only. Change it there, and restart the node.":
    "它在 sluice.yaml 中定义，因此是只读的。请在该文件中修改，然后重启节点。",
  "It is the last authenticator. Connected clients stay connected.": "这是最后一个认证器。已连接的客户端保持连接。",
  "It is the last authorizer, and the default is to allow. Every client can then publish and subscribe everywhere.":
    "这是最后一个授权器，且默认设置为允许。此后，任何客户端都可以发布和订阅任何主题。",
  "Its settings and secrets are deleted on all nodes.": "它的设置和机密将从所有节点上删除。",
  "No authenticator knows this user.": "所有认证器中都找不到此用户。",
  "No authenticators": "没有认证器",
  "No authorizers": "没有授权器",
  "Only these settings are asked, as they are in the form. Nothing is saved.":
    "只按表单中当前的设置进行测试，不会保存任何内容。",
  "Passed on": "不匹配",
  "Password file": "密码文件",
  "Password or token": "密码或令牌",
  "Read-only": "只读",
  "Rule list": "规则列表",
  "Someone else has changed this list. Close the dialog, and open it again.":
    "其他人已修改此列表。请关闭对话框后重新打开。",
  Test: "测试",
  "Test a login": "登录测试",
  "Test the login": "测试登录",
  "The built-in users and rules stay.": "内置用户和内置规则会保留。",
  "The credentials are right, but the rules or the expiry that came with them are not valid.":
    "凭据正确，但随之返回的规则或过期时间无效。",
  "The default is to allow, so a request that only this authorizer denies is then allowed.":
    "默认设置为允许，因此仅被此授权器拒绝的请求此后将被允许。",
  "The default is to deny, so clients lose the rights and subscriptions that only this authorizer allows.":
    "默认设置为拒绝，因此客户端将失去仅由此授权器允许的权限和订阅。",
  "The login has no credentials that an authenticator can check.": "此次登录未提供认证器可验证的凭据。",
  "The nodes differ, so a client's result depends on its node. Compare their sluice.yaml.":
    "各节点的设置不一致，结果取决于客户端连接的节点。请比较它们的 sluice.yaml。",
  "The password is wrong.": "密码错误。",
  "The remaining authenticators decide alone, and may accept a client that this one refuses. Connected clients stay connected.":
    "此后仅由其余认证器决定，它们可能接受被此认证器拒绝的客户端。已连接的客户端保持连接。",
  "The requests that it allows or denies go to the next authorizer, also those of connected clients.":
    "由它允许或拒绝的请求将交给下一个授权器，已连接客户端的请求也是如此。",
  "The service has refused the client.": "该服务拒绝了此客户端。",
  "The service or database cannot be reached, or its answer is not valid.": "无法访问该服务或数据库，或其响应无效。",
  "The token has expired, or is not valid yet.": "令牌已过期或尚未生效。",
  "The token is malformed, or its signature or claims are wrong.": "令牌格式错误，或其签名、声明不正确。",
  "These listeners will accept every client without a login: {names}.":
    "以下监听器将接受任何客户端，无需登录：{names}。",
  "These listeners will refuse every new client: {names}.": "以下监听器将拒绝所有新客户端：{names}。",
  "They are asked in this order, and the first that knows a client decides. A client that none knows is refused.":
    "按以下顺序检查，由第一个能识别该客户端的认证器决定。均无法识别时，客户端将被拒绝。",
  "They are asked in this order, and the first with a rule for a request decides.":
    "按以下顺序检查，由第一个有匹配规则的授权器决定。",
  "This listener accepts every client, whatever its password.": "此监听器接受任何客户端，不检查密码。",
  "This listener asks only these.": "此监听器只使用这些认证器。",
  "This node checks the login; no client connects. Certificates and SCRAM cannot be tested here.":
    "由当前节点检查登录，不会建立客户端连接。此处无法测试证书和 SCRAM。",
  "Tick this to go on.": "请勾选此项以继续。",
  "Too many logins are waiting.": "等待中的登录过多。",
  "No authenticator knows the authentication method.": "没有认证器支持该认证方法。",
  "The client has not finished its authentication.": "客户端没有完成认证。",
  "The client's certificate lacks the name to log in with.": "客户端证书缺少用于登录的名称。",
  "A name or attribute is too long, or not valid in the mountpoint.": "某个名称或属性过长，或不能用于挂载点。",
  "A client from another machine needs a login, or allow_anonymous.":
    "来自其他机器的客户端需要登录，或者需要设置 allow_anonymous。",
  "The client has no certificate, and there is no authenticator.": "客户端没有证书，且没有认证器。",
  "The session with this client id belongs to another user.": "该客户端 ID 的会话属于另一个用户。",
  "What it allows or denies overrides the authorizers after it, also for connected clients.":
    "它的允许或拒绝优先于排在它后面的授权器，对已连接的客户端同样生效。",
  "{name} is then asked before {other}. The first that decides wins, so it may allow what {other} denies.":
    "此后，“{name}”排在“{other}”之前。以最先做出的决定为准，因此它可能允许被“{other}”拒绝的请求。",
  "{nodes} did not answer, and may allow what this authorizer denies.":
    "{nodes} 未响应，此后可能允许被此授权器拒绝的请求。",
  "{nodes} may then accept every client without a login: there was no answer.":
    "{nodes} 此后可能接受任何客户端而无需登录：节点未响应。",
  "Allowed requests": "已允许的请求",
  "Denied requests": "已拒绝的请求",
  "Denied because no rule matched": "因无规则匹配而拒绝",
  "Latest refusals": "最近的拒绝",
  "Refusals of {listener}": "{listener} 的拒绝记录",
  "The refusals of {nodes} are unknown.": "{nodes} 的拒绝记录未知。",
  "Counted since each node started. On a public port, scanners cause some.":
    "自各节点启动以来的计数。在公网端口上，部分拒绝由扫描器引起。",
  "{n} refusal|{n} refusals": "{n} 次拒绝",
  "{n} time|{n} times": "{n} 次",
};
