// The C library's resolver behind one flat function. No header of the system is included here: its declarations would be this module's,
// and Swift files that import Glibc alone would look for them in vain.
#ifndef SLUICE_RESOLVER_H
#define SLUICE_RESOLVER_H

/// Types of records. RFC 1035, RFC 3596, RFC 2782
static const int sluice_dns_a = 1;
static const int sluice_dns_aaaa = 28;
static const int sluice_dns_srv = 33;

/// One record of an answer.
struct sluice_dns_record {
    /// SRV: the host, of `port`; A and AAAA: the address as text.
    char host[1025];
    unsigned short priority;
    unsigned short port;
};

/// Asks for records of a type; blocks for some seconds at most. `server` is a numeric IPv4 address, or NULL for the system's servers.
/// Returns how many records `out` has now, or the negative h_errno of netdb.h.
int sluice_dns_lookup(
    const char *name, int type, const char *server, unsigned short port, struct sluice_dns_record *out, int capacity);

#endif
