// Gives a name several addresses, for tests: preloaded, it resolves the names in $TEST_HOSTS, which reads "NAME=IP,IP NAME=IP".
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints, struct addrinfo **list) {
    __typeof__(getaddrinfo) *real = dlsym(RTLD_NEXT, "getaddrinfo");
    const char *variable = getenv("TEST_HOSTS");
    char hosts[1024], *rest = hosts, *entry;
    snprintf(hosts, sizeof hosts, "%s", variable ? variable : "");
    while (name && (entry = strsep(&rest, " "))) {
        if (strcmp(strsep(&entry, "="), name) != 0 || !entry) continue;
        // glibc frees a list entry by entry, so lists can be joined.
        for (char *address; (address = strsep(&entry, ","));) {
            if (real(address, service, hints, list) != 0) abort();
            while (*list) list = &(*list)->ai_next;
        }
        return 0;
    }
    return real(name, service, hints, list);
}
