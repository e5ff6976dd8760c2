#include <mariadb/mysql.h>

// From mysql/client_plugin.h, which needs an include path of its own.
#ifndef MYSQL_CLIENT_AUTHENTICATION_PLUGIN
#define MYSQL_CLIENT_AUTHENTICATION_PLUGIN 2
#endif

// Glibc's module has no dladdr, which needs _GNU_SOURCE.
typedef struct {
    const char *file;
    void *base;
    const char *symbol;
    void *address;
} sluice_symbol_place;
extern int sluice_dladdr(const void *, sluice_symbol_place *) __asm__("dladdr");
