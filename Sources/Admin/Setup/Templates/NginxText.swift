/// The files of an nginx instance that serves only Sluice. [ADR-0058]
struct NginxText {
    let plan: SetupPlan

    /// The first line, by which `install.sh` knows a file that it has installed.
    var mark: String { "# Written by sluice init, setup \(plan.tag)." }

    var configuration: String {
        """
        \(mark)
        # A complete configuration for an nginx process of its own. The distribution's nginx and /etc/nginx stay as they are.
        # nginx ends the clients' TLS, and connects to the nodes with TLS again.

        # Debian's and Ubuntu's path. Remove the line if `nginx -V` shows --with-stream without =dynamic.
        load_module /usr/lib/nginx/modules/ngx_stream_module.so;

        daemon off;
        pid nginx.pid;
        error_log stderr warn;
        worker_processes auto;
        worker_rlimit_nofile 65536;
        # Each client takes two connections of one worker.
        events { worker_connections 32768; }

        stream {
            include mqtt-nodes.conf;

        \(tls)
            proxy_ssl on;

            # Tells the node the client's address.
            proxy_protocol on;
            # Longer than 1.5 times the longest keep alive of MQTT. The nodes enforce each client's own.
            proxy_timeout 28h;

            # MQTT over TLS.
            server {
        \(listen(plan.ports.mqtts, "ssl so_keepalive=on"))
                proxy_pass sluice_mqtt;
            }

            # MQTT over WebSocket with TLS, at the path /mqtt.
            server {
        \(listen(plan.ports.wss, "ssl so_keepalive=on"))
                proxy_pass sluice_websocket;
            }

        \(plainMQTT)
        }

        http {
            include dashboard-nodes.conf;

        \(tls)

            access_log off;
            server_tokens off;
            # Apart from those of the distribution's nginx, whose owner this process would change.
            client_body_temp_path temp-body;
            proxy_temp_path temp-proxy;
            fastcgi_temp_path temp-fastcgi;
            uwsgi_temp_path temp-uwsgi;
            scgi_temp_path temp-scgi;

            # The dashboard and the REST API.
            server {
        \(listen(plan.ports.dashboard, "ssl"))
                # Redirects a request for http:// on this port.
                error_page 497 =301 https://$host:$server_port$request_uri;

                location / {
                    proxy_pass https://sluice_dashboard;
                    proxy_http_version 1.1;
                    proxy_set_header Connection "";
                    proxy_set_header Host $http_host;
                    # Replaces any address that the client claims.
                    proxy_set_header X-Forwarded-For $remote_addr;
                    # For live views, long searches and imports of users.
                    proxy_buffering off;
                    proxy_request_buffering off;
                    proxy_read_timeout 1h;
                    client_max_body_size 32m;
                }
            }
        }

        """
    }

    var mqttNodes: String {
        Self.listHeader + upstream("sluice_mqtt", port: plan.ports.nodeMQTT) + "\n"
            + upstream("sluice_websocket", port: plan.ports.nodeWebSocket)
    }

    var dashboardNodes: String {
        let servers = plan.cores.enumerated().map { index, node in
            "    server \(node.host.with(port: plan.ports.nodeDashboard))\(index == 0 ? "" : " backup");  # \(node.label)\n"
        }
        return Self.listHeader + """
            # Any node shows the whole cluster. The first serves while it is up.
            upstream sluice_dashboard {
            \(servers.joined())    keepalive 8;
            }

            """
    }

    private static let listHeader = "# `sluice init add` and install.sh replace this file.\n"

    private func upstream(_ name: String, port: Int) -> String {
        let servers = plan.nodes.map { "    server \($0.host.with(port: port)) fail_timeout=5s;  # \($0.label)\n" }
        return """
            upstream \(name) {
                zone \(name) 1m;
                least_conn;
            \(servers.joined())}

            """
    }

    private var tls: String {
        """
            # Towards clients.
            ssl_certificate tls/server.pem;
            ssl_certificate_key tls/server.key;
            ssl_protocols TLSv1.2 TLSv1.3;

            # Towards the nodes. Each has this name in its certificate; it needs no DNS entry.
            proxy_ssl_name \(PrivateAuthority.nodeName);
            proxy_ssl_trusted_certificate tls/ca.pem;
            proxy_ssl_verify on;
            proxy_ssl_protocols TLSv1.2 TLSv1.3;
            proxy_connect_timeout 5s;
        """
    }

    private var plainMQTT: String {
        let server = """
                server {
            \(listen(plan.ports.mqtt, "so_keepalive=on"))
                    proxy_pass sluice_mqtt;
                }
            """
        let warning = "    # MQTT without TLS: passwords and messages reach nginx unencrypted."
        guard !plan.allowsPlainMQTT else { return warning + "\n" + server }
        let comments = server.split(separator: "\n").map { "    #" + $0.dropFirst(4) }
        return warning + " Uncomment it for devices that have no TLS.\n" + comments.joined(separator: "\n")
    }

    private func listen(_ port: Int, _ options: String) -> String {
        let addresses = plan.bind.map { [$0.with(port: port)] } ?? ["\(port)", "[::]:\(port)"]
        return addresses.map { "        listen \($0) \(options);" }.joined(separator: "\n")
    }
}
