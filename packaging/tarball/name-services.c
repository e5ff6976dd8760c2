// Limits the carried C library to its built-in name services. /etc/nsswitch.conf may name modules such as sss, myhostname
// or resolve, and the host's copies are built for the host's C library. [ADR-0057]
#include <nss.h>

__attribute__((constructor)) static void use_built_in_services(void) {
    __nss_configure_lookup("hosts", "files dns");
    const char *others[] = {"passwd", "group", "initgroups", "services", "protocols"};
    for (unsigned index = 0; index < sizeof others / sizeof *others; index++) __nss_configure_lookup(others[index], "files");
}
