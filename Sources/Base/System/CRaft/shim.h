// libraft, from where scripts/fetch-raft.sh unpacks it.
#if !__has_include("../../../../.deps/raft/include/raft.h")
#error "libraft is missing. Run `make setup` once, then build again; or use `make build`, which does both."
#endif
#include "../../../../.deps/raft/include/raft.h"

#if RAFT_VERSION_NUMBER < 2200 || RAFT_VERSION_NUMBER >= 2300
#error "Sluice needs libraft 0.22.x (scripts/fetch-raft.sh brings it): its guards are written for that version"
#endif
