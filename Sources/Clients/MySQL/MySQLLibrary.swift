import CMariaDB
import Glibc

/// What MariaDB Connector/C needs once in a process. Its initialisation ignores SIGPIPE, and its threads need none.
struct MySQLLibrary: Sendable {
    static let shared = MySQLLibrary()

    /// No login plugin that sends the password as it is, which any server or impostor could ask for.
    static let loginPlugins = ["mysql_native_password", "caching_sha2_password", "sha256_password", "client_ed25519"]

    let pluginFolder: String
    /// Those of ``loginPlugins`` that could not be loaded.
    private(set) var missingPlugins = Self.loginPlugins

    /// Loads the plugins, because two connections that load one at the same time make each other fail.
    private init() {
        pluginFolder = Self.findPluginFolder()
        guard mysql_server_init(0, nil, nil) == 0, let handle = mysql_init(nil) else { return }
        defer { mysql_close(handle) }
        mysql_options(handle, MYSQL_PLUGIN_DIR, pluginFolder)
        missingPlugins.removeAll { mysql_client_find_plugin(handle, $0, MYSQL_CLIENT_AUTHENTICATION_PLUGIN) != nil }
    }

    /// An installation that carries its libraries has the plugins beside libmariadb.
    private static func findPluginFolder() -> String {
        var place = sluice_symbol_place()
        // The version's text lies in the library, whereas a function's address may be a stub in the program.
        guard sluice_dladdr(mysql_get_client_info(), &place) != 0, let file = place.file.map({ String(cString: $0) }),
            let slash = file.lastIndex(of: "/")
        else { return MARIADB_PLUGINDIR }
        let folders = ["mariadb-plugins", "libmariadb3/plugin"].map { String(file[...slash]) + $0 }
        return folders.first { access($0, F_OK) == 0 } ?? MARIADB_PLUGINDIR
    }
}
