/* Preloaded into a load generator: connections behind the first SPLIT_AFTER go to the port SPLIT_PORT, so that subscribers, which
   connect first, and publishers are on two brokers. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <netinet/in.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/socket.h>

int connect(int descriptor, const struct sockaddr *address, socklen_t length)
{
    static atomic_long made;
    static int (*original)(int, const struct sockaddr *, socklen_t);
    const char *after = getenv("SPLIT_AFTER"), *port = getenv("SPLIT_PORT");
    if (!original) original = (int (*)(int, const struct sockaddr *, socklen_t))dlsym(RTLD_NEXT, "connect");
    if (!after || !port || address->sa_family != AF_INET || atomic_fetch_add(&made, 1) < atol(after))
        return original(descriptor, address, length);
    struct sockaddr_in moved = *(const struct sockaddr_in *)address;
    moved.sin_port = htons((uint16_t)atoi(port));
    return original(descriptor, (const struct sockaddr *)&moved, sizeof moved);
}
