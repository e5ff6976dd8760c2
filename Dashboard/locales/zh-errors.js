// The common errors of connections and requests, in Simplified Chinese. A server's own words stay as they are.

/** @type {[pattern: RegExp, replacement: string][]} the more specific first */
export default [
  [/HTTP status (\d+)/, "HTTP 状态码 $1"],
  [/cannot connect to the proxy/, "无法连接代理"],
  [/cannot connect to (\S*[^\s:;])/, "无法连接 $1"],
  [/cannot connect/, "无法连接"],
  [/cannot resolve (\S*[^\s:;])/, "无法解析 $1"],
  [/the TLS handshake with (\S+) failed/, "与 $1 的 TLS 握手失败"],
  [/the connection attempt timed out|Connection timed out/, "连接超时"],
  [/the connection was closed/, "连接已关闭"],
  [/the buffer was full/, "缓冲区已满"],
  [/the payload is not JSON/, "Payload 不是 JSON"],
  [/no response/, "没有响应"],
  [/Connection refused/, "连接被拒绝"],
  [/Connection reset by peer/, "连接被对端重置"],
  [/No route to host/, "主机不可达"],
  [/Network is unreachable/, "网络不可达"],
  [/Name or service not known/, "找不到该主机名"],
  [/Address already in use/, "地址已被占用"],
  [/Permission denied/, "没有权限"],
  [/No such file or directory/, "文件或目录不存在"],
  [/Read-only file system/, "文件系统只读"],
  [/No space left on device/, "磁盘空间不足"],
];
