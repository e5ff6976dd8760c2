import FoundationEssentials
import Glibc

/// The things that `sluice init` does. Each checks everything first, and then writes all of its files or none.
package enum SetupRun {
    package static func create(_ request: SetupRequest) throws -> SetupReport {
        if let path = request.importedFolder { return try create(request, from: path) }
        var plan = try SetupPlan(request)
        try PlanCheck(plan: plan).run()
        let folder = try SetupFolder(request.folder ?? SetupRequest.defaultFolder)
        try folder.requireUnused()
        if plan.hasNginx, !plan.hasService, folder.absolutePath.utf8.contains(UInt8(ascii: "$")) {
            throw SetupError.usage(
                "nginx cannot run in a path with $: \(folder.absolutePath). Choose another with --dir.")
        }
        let authority = try PrivateAuthority(tag: plan.tag)
        let server = try ServerCertificate(request, names: plan.names) { authority }
        plan.issuer = server.issuer

        let (layout, users) = (SetupFiles(plan: plan), try FirstUsers())
        let membership = plan.isCluster ? Membership(authority: authority) : nil
        var files =
            [SetupFiles.gitignore] + users.files + server.clientFiles + layout.nodeLists
        files += layout.server(server.pair, roots: server.trusted, on: plan.nodes)
        if plan.isCluster || plan.issuer == .privateAuthority {
            files += SetupFiles.keys(of: authority, cookie: membership?.cookie)
        }
        if plan.hasNginx { files += layout.nginx(authority) }
        for node in plan.nodes {
            let isFounder = node.role != .replicant
            files += try layout.node(
                node, membership: membership, firstUsers: isFounder ? users : nil, isFounder: isFounder)
        }
        files += layout.publicCertificates(for: plan.nodes) { server.pair.certificates }
        if request.hasArchive {
            files.append(SetupFile("\(plan.nodes[0].label)/\(SetupFiles.archive)", NodeConfigurationText.archive.utf8))
        }
        let steps = NextSteps(plan, folder).afterCreating(until: server.pair.end, hasArchive: request.hasArchive)
        return try write(files, layout, to: folder, warnings: server.warnings, steps: steps)
    }

    /// The import has the listeners, certificates and users that clients know, so the setup adds none.
    private static func create(_ request: SetupRequest, from path: String) throws -> SetupReport {
        try request.refuseOptions(
            of: "--import",
            except: ["--import", "--core", "--replicant", "--no-service", "--program", "--data-dir", "--node-port"])
        let imported = try ImportedFolder(path)
        let plan = try SetupPlan(request, imported: imported.summary)
        try PlanCheck(plan: plan).run()
        let folder = try SetupFolder(request.folder ?? SetupRequest.defaultFolder)
        try folder.requireUnused()
        let layout = SetupFiles(plan: plan, imported: imported)
        let membership = plan.isCluster ? Membership(authority: try PrivateAuthority(tag: plan.tag)) : nil
        var files = [SetupFiles.gitignore]
        var warnings = imported.warnings
        if let membership {
            files += SetupFiles.keys(of: membership.authority, cookie: membership.cookie)
            files += imported.files.map { SetupFile("\(ImportedFolder.copy)/\($0.path)", $0.bytes, mode: $0.mode) }
        } else if imported.summary.nodeNames.count > 1 {
            warnings.append("The import is from a cluster, and this setup has one node. Name the nodes with --core.")
        }
        for node in plan.nodes {
            files += try layout.node(node, membership: membership, firstUsers: nil, isFounder: node.role != .replicant)
        }
        return try write(files, layout, to: folder, warnings: warnings, steps: NextSteps(plan, folder).afterImporting())
    }

    private static func write(
        _ files: [SetupFile], _ layout: SetupFiles, to folder: SetupFolder, warnings: [String],
        steps: [SetupReport.Step]
    ) throws -> SetupReport {
        let plan = layout.plan
        try layout.validate(files, of: plan.nodes)
        let report = SetupReport(
            "Wrote \(folder.path): \(plan.summary).", plan, folder, warnings: PlanCheck(plan: plan).warnings + warnings,
            steps: steps)
        let files = files + [SetupFile("README.txt", report.text.utf8), try layout.stored()]
        try folder.create(files)
        return report.listing(files)
    }

    /// Writes the folders of further nodes, and nginx's new lists.
    package static func add(_ request: SetupRequest) throws -> SetupReport {
        let folder = try SetupFolder(request.folder ?? SetupRequest.defaultFolder)
        var plan = try load(folder)
        guard plan.isCluster else {
            throw SetupError(
                "\(folder.path) is for a single node, which accepts no others. For a cluster, create a setup with --core."
            )
        }
        guard request.nginx.isEmpty else {
            throw SetupError.usage(
                "A further nginx needs a change in each node's installed configuration, which sluice init cannot make. "
                    + "The steps are in docs/guide/nginx.md, under \"Adding or moving an nginx\".")
        }
        let certificateOptions = plan.hasNginx || plan.issuer == .privateAuthority ? [] : ["--cert", "--key", "--ca"]
        try request.refuseOptions(of: "add", except: Set(["--core", "--replicant"] + certificateOptions))
        let old = plan
        let nodes = try plan.add(request)
        guard !nodes.isEmpty else { throw SetupError.usage("--core or --replicant is missing: the new node's host.") }
        try PlanCheck(plan: plan).run()

        let imported = try plan.imported.map { _ in try ImportedFolder(folder[ImportedFolder.copy]) }
        let layout = SetupFiles(plan: plan, imported: imported)
        let membership = Membership(
            authority: try authority(in: folder), cookie: try OpenSSL.read(folder[SetupFiles.cookie]))
        var files = try nodes.flatMap { try layout.node($0, membership: membership, firstUsers: nil, isFounder: false) }
        var warnings = PlanCheck(plan: plan).warnings
        if !plan.hasNginx, imported == nil {
            let server = try serverCertificate(request, plan, folder)
            files += layout.server(server.pair, roots: server.trusted, on: nodes)
            warnings += server.warnings
        }
        if old.cores.count == 1, plan.cores.count > 1, case let loneCore = old.cores[0] {
            warnings.append(
                "Copy cluster.static.seeds and expected_cores from a new node's sluice.yaml to the installed one of \(loneCore.label). "
                    + "Otherwise \(loneCore.label) would create a second cluster if it lost its disk.")
        }
        files += try layout.publicCertificates(for: nodes) { try OpenSSL.read(folder["nginx/tls/server.pem"]) }
        try layout.validate(files, of: nodes)
        let replaced = try nodeLists(layout, from: old, in: folder, warnings: &warnings)
        let previous = try folder.update(adding: files, replacing: replaced)
        return SetupReport(
            "Added \(nodes.map(\.name).joined(separator: ", ")) to \(folder.path). The replaced files are in \(previous).",
            plan, folder, warnings: warnings, steps: NextSteps(plan, folder).afterAdding(nodes)
        ).listing(files + replaced)
    }

    /// Takes nodes out of the plan and of nginx's lists. The printed steps take them out of the cluster.
    package static func remove(_ request: SetupRequest) throws -> SetupReport {
        try request.refuseOptions(of: "remove", except: ["--core", "--replicant"])
        let folder = try SetupFolder(request.folder ?? SetupRequest.defaultFolder)
        let old = try load(folder)
        guard old.isCluster else { throw SetupError("\(folder.path) is for a single node, which cannot be removed.") }
        var plan = old
        let nodes = try plan.remove(request)
        guard !nodes.isEmpty else {
            throw SetupError.usage("--core or --replicant is missing: the node's name or host.")
        }
        var warnings = PlanCheck(plan: plan).warnings
        for node in nodes where plan.names.contains(node.host) && !plan.nginx.contains(node.host) {
            warnings.append("Clients that connect to \(node.host) need another address.")
        }
        let replaced = try nodeLists(SetupFiles(plan: plan), from: old, in: folder, warnings: &warnings)
        let previous = try folder.update(adding: [], replacing: replaced, removing: nodes.map(\.label))
        return SetupReport(
            "Removed \(nodes.map(\.name).joined(separator: ", ")) from \(folder.path). The removed and replaced files are in \(previous).",
            plan, folder, warnings: warnings,
            steps: NextSteps(plan, folder).afterRemoving(nodes, movedTo: previous)
        ).listing(replaced)
    }

    /// The files that list the nodes.
    private static func nodeLists(
        _ layout: SetupFiles, from old: SetupPlan, in folder: SetupFolder, warnings: inout [String]
    ) throws -> [SetupFile] {
        let seeds = try layout.updatedSeeds(from: old, in: folder)
        if !seeds.skipped.isEmpty {
            warnings.append(
                "List the current core nodes in cluster.static.seeds and expected_cores in the folders of "
                    + "\(seeds.skipped.joined(separator: ", ")). A replaced server needs them to find the cluster.")
        }
        return layout.nodeLists + seeds.files + [try layout.stored()]
    }

    /// Replaces the certificate that clients see.
    package static func renew(_ request: SetupRequest) throws -> SetupReport {
        try request.refuseOptions(of: "renew", except: ["--name", "--drop-name", "--cert", "--key", "--ca"])
        let folder = try SetupFolder(request.folder ?? SetupRequest.defaultFolder)
        var plan = try load(folder)
        guard plan.imported == nil else {
            throw SetupError(
                "This setup's listeners use the certificates of the import. Replace their files on each node, "
                    + "and run: sluice ctl access reload")
        }
        let oldNames = plan.names
        try plan.changeNames(request)
        try PlanCheck(plan: plan).run()
        let server = try serverCertificate(request, plan, folder)
        var warnings = server.warnings
        warnings += oldNames.filter { !plan.names.contains($0) }.map {
            "Clients that connect to \($0) may refuse the new certificate. To undo this, renew with --name \($0). "
                + "Otherwise remove it from public_urls in each sluice.yaml."
        }
        if server.issuer != plan.issuer { warnings.append("The certificate has another CA, which clients must trust.") }
        let wasWatched = plan.watchesNginxCertificate
        plan.issuer = server.issuer

        let layout = SetupFiles(plan: plan)
        var files = layout.server(server.pair, roots: server.trusted, on: plan.nodes) + server.clientFiles
        var watchers: [SetupPlan.Node] = []
        for node in plan.nodes where wasWatched || plan.watchesNginxCertificate {
            let copies = try layout.renewedCopies(of: server.pair.certificates, on: node, in: folder)
            if !copies.isEmpty { watchers.append(node) }
            files += copies
        }
        files.append(try layout.stored())
        let previous = try folder.update(adding: [], replacing: files)
        let names = plan.names.map(\.description).joined(separator: ", ")
        return SetupReport(
            "The new certificate is for \(names), until \(NextSteps.day(server.pair.end)). The replaced files are in \(previous).",
            plan, folder, warnings: warnings, steps: NextSteps(plan, folder).afterRenewing(watchers: watchers)
        ).listing(files)
    }

    /// Locks the folder, and reads its plan.
    private static func load(_ folder: SetupFolder) throws -> SetupPlan {
        let path = folder[SetupFiles.plan]
        if access(path, F_OK) != 0, errno == ENOENT {
            throw SetupError("\(path) does not exist. Name the folder that sluice init has written with --dir.")
        }
        try folder.acquire()
        let bytes = try OpenSSL.read(path)
        do {
            let plan = try JSONDecoder().decode(SetupPlan.self, from: Data(bytes))
            try PlanCheck(plan: plan).run()
            return plan
        } catch {
            let reason = (error as? SetupError)?.description ?? "It is not the JSON that sluice init writes."
            throw SetupError("\(path) is damaged; restore it from a backup. \(reason)")
        }
    }

    private static func authority(in folder: SetupFolder) throws -> PrivateAuthority {
        let keyFile = folder[SetupFiles.authorityKey]
        if access(keyFile, F_OK) != 0, errno == ENOENT {
            throw SetupError("The CA's key is needed to sign a certificate. Put it back at \(keyFile).")
        }
        return try PrivateAuthority(certificateFile: folder[SetupFiles.authority], keyFile: keyFile)
    }

    /// For an existing setup, whose clients trust a certain CA already.
    private static func serverCertificate(_ request: SetupRequest, _ plan: SetupPlan, _ folder: SetupFolder) throws
        -> ServerCertificate
    {
        let issue = { try authority(in: folder) }
        guard plan.issuer == .privateAuthority || request.certificateFile != nil else {
            throw SetupError.usage("--cert and --key are missing: this setup uses your own certificate.")
        }
        if plan.issuer == .givenAuthority, request.authorityFile == nil {
            var known = request
            known.authorityFile = folder[SetupFiles.clientAuthority]
            // If that CA has not signed it, a public one may have; the second attempt reports any other problem.
            if let server = try? ServerCertificate(known, names: plan.names, authority: issue) { return server }
        }
        return try ServerCertificate(request, names: plan.names, authority: issue)
    }
}

/// The certificate that clients see: the request's own, or else a new one from the private CA.
private struct ServerCertificate {
    let pair: KeyPair
    let issuer: SetupPlan.Issuer
    let warnings: [String]
    let trusted: [UInt8]?

    var clientFiles: [SetupFile] { trusted.map { [SetupFile(SetupFiles.clientAuthority, $0)] } ?? [] }

    init(_ request: SetupRequest, names: [SetupHost], authority: () throws -> PrivateAuthority) throws {
        if let given = try GivenCertificate(request, names: names) {
            pair = given.pair
            issuer = given.authorities == nil ? .publicAuthority : .givenAuthority
            warnings = given.warnings
            trusted = given.authorities
        } else {
            let authority = try authority()
            pair = try authority.issueServer(names: names)
            issuer = .privateAuthority
            warnings = []
            trusted = authority.pair.certificates
        }
    }
}
