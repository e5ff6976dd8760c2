#include "resolver.h"

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <netdb.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(sizeof(((struct sluice_dns_record *)0)->host) >= NS_MAXDNAME, "the longest name fits");

// Reads record `number` of the answer section. Returns 1, 0 for one of another type, -1 for one that is damaged.
static int sluice_dns_read(ns_msg *message, int number, int type, struct sluice_dns_record *out) {
    ns_rr record;
    if (ns_parserr(message, ns_s_an, number, &record) != 0) return -1;
    if ((int)ns_rr_type(record) != type || ns_rr_class(record) != ns_c_in) return 0;
    const unsigned char *data = ns_rr_rdata(record);
    memset(out, 0, sizeof *out);
    if (type == ns_t_srv) {
        if (ns_rr_rdlen(record) < 7) return -1;
        out->priority = (unsigned short)ns_get16(data);
        out->port = (unsigned short)ns_get16(data + 4);
        return dn_expand(ns_msg_base(*message), ns_msg_end(*message), data + 6, out->host, sizeof out->host) < 0 ? -1 : 1;
    }
    int family = type == ns_t_a ? AF_INET : AF_INET6;
    if (ns_rr_rdlen(record) != (type == ns_t_a ? 4 : 16)) return -1;
    return inet_ntop(family, data, out->host, sizeof out->host) ? 1 : -1;
}

int sluice_dns_lookup(
    const char *name, int type, const char *server, unsigned short port, struct sluice_dns_record *out, int capacity) {
    struct __res_state state;
    memset(&state, 0, sizeof state);
    if (res_ninit(&state) != 0) return -NO_RECOVERY;
    state.retrans = 2;
    state.retry = 2;
    if (server) {
        struct sockaddr_in *address = &state.nsaddr_list[0];
        memset(address, 0, sizeof *address);
        address->sin_family = AF_INET;
        address->sin_port = htons(port);
        if (inet_pton(AF_INET, server, &address->sin_addr) != 1) {
            res_nclose(&state);
            return -NO_RECOVERY;
        }
        state.nscount = 1;
    }
    int size = NS_MAXMSG, found = 0;
    unsigned char *answer = (unsigned char *)malloc((size_t)size);
    int length = answer ? res_nsearch(&state, name, ns_c_in, type, answer, size) : -1;
    if (length < 0) {
        found = state.res_h_errno > 0 ? -state.res_h_errno : -TRY_AGAIN;
    } else {
        ns_msg message;
        if (ns_initparse(answer, length < size ? length : size, &message) != 0) {
            found = -NO_RECOVERY;
        } else {
            int count = ns_msg_count(message, ns_s_an);
            for (int number = 0; number < count && found < capacity; number++) {
                int status = sluice_dns_read(&message, number, type, &out[found]);
                if (status < 0) break;
                found += status;
            }
        }
    }
    free(answer);
    res_nclose(&state);
    return found;
}
