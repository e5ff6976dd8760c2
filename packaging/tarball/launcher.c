// bin/sluice of the tarball: replaces itself with the carried loader, which runs the program with the carried libraries.
// It uses no C library, so it needs nothing of the host and contains no LGPL code. [ADR-0057]
//
// PROGRAM is the name of the file in lib/sluice to run. DEPTH is the number of folders between the top one and this file.
#include <asm/errno.h>
#include <asm/unistd.h>
#include <linux/limits.h>
#include <stdbool.h>
#include <stddef.h>

#define COUNT(array) (sizeof(array) / sizeof *(array))

// Paths begin at the top folder. Without these variables, the libraries would load the host's modules and settings, which
// were made for other versions.
static const struct {
    const char *assignment, *path;
} variables[] = {
    {"_SLUICE_COMMAND=", "/bin/sluice"},
    {"GCONV_PATH=", "/lib/sluice/gconv"},
    {"OPENSSL_CONF=", "/lib/sluice/openssl.cnf"},
    {"OPENSSL_MODULES=", "/lib/sluice/ossl-modules"},
    // librdkafka would load all Cyrus SASL plugins, but has its own code for the mechanisms that Sluice offers.
    {"SASL_PATH=", "/lib/sluice/no-sasl-plugins"},
    // GnuTLS is linked only for protocols of libcurl that Sluice does not use.
    {"GNUTLS_NO_IMPLICIT_INIT=", NULL},
};

static char top[PATH_MAX];

static long system_call(long number, long first, long second, long third) {
    long result;
    __asm__ volatile("syscall" : "=a"(result) : "a"(number), "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
    return result;
}

static bool has_prefix(const char *text, const char *prefix) {
    while (*prefix && *text == *prefix) text++, prefix++;
    return !*prefix;
}

// The room is enough for the variables, the arguments and a message, each of which holds `top` at most once.
static const char *join(const char *first, const char *second, const char *third) {
    static char room[(COUNT(variables) + 6) * (PATH_MAX + 256)], *end = room;
    const char *start = end, *parts[] = {first, second, third};
    for (size_t part = 0; part < COUNT(parts); part++)
        for (const char *next = parts[part]; *next;) *end++ = *next++;
    *end++ = 0;
    return start;
}

// Exits as a shell does for a command that it cannot run.
static _Noreturn void fail(const char *before, const char *path, const char *after) {
    const char *message = join(before, path, after);
    long length = 0;
    while (message[length]) length++;
    system_call(__NR_write, 2, (long)message, length);
    for (;;) system_call(__NR_exit_group, 126, 0, 0);
}

// The kernel has resolved PATH and symbolic links.
static void find_top_folder(void) {
    long length = system_call(__NR_readlink, (long)"/proc/self/exe", (long)top, sizeof top - 1);
    if (length <= 0) fail("sluice: cannot read ", "/proc/self/exe", "\nNext: mount /proc\n");
    for (int slashes = 0; length > 0 && slashes <= DEPTH;) slashes += top[--length] == '/';
    top[length] = 0;
    // A colon would split GCONV_PATH, and dlopen expands names such as $LIB.
    for (const char *next = top; *next; next++)
        if (*next == ':' || *next == '$') fail("sluice: the path ", top, " has a : or a $\nNext: rename or move the folder\n");
}

// LD_PRELOAD and the like are meant for the host's C library.
static bool is_passed_on(const char *assignment) {
    for (size_t index = 0; index < COUNT(variables); index++)
        if (has_prefix(assignment, variables[index].assignment)) return false;
    return !has_prefix(assignment, "LD_");
}

// `stack` has the number of arguments, the arguments, NULL, the environment and NULL. [System V ABI, AMD64 §3.4.1]
__attribute__((used)) static _Noreturn void launch(long *stack) {
    const long count = stack[0];
    const char **given = (const char **)stack + 1, **inherited = given + count + 1;
    find_top_folder();

    size_t length = 0;
    while (inherited[length]) length++;
    const char *environment[length + COUNT(variables) + 1], **next = environment;
    for (; *inherited; inherited++)
        if (is_passed_on(*inherited)) *next++ = *inherited;
    for (size_t index = 0; index < COUNT(variables); index++) {
        const char *path = variables[index].path;
        *next++ = join(variables[index].assignment, path ? top : "1", path ? path : "");
    }
    *next = NULL;

    // The loader expands $ORIGIN to the program's folder.
    const char *name = count > 0 ? given[0] : PROGRAM;
    const char *options[] = {
        name, "--inhibit-cache", "--library-path", "$ORIGIN", "--argv0", name, join(top, "/lib/sluice/", PROGRAM),
    };
    const char *arguments[COUNT(options) + count + 1];
    next = arguments;
    for (size_t index = 0; index < COUNT(options); index++) *next++ = options[index];
    for (long index = 1; index < count; index++) *next++ = given[index];
    *next = NULL;

    // The kernel names the process after this file, for pgrep and top.
    const char *loader = join(top, "/lib/sluice/loader/", "sluice");
    long error = -system_call(__NR_execve, (long)loader, (long)arguments, (long)environment);
    if (error == EACCES) fail("sluice: no permission to run ", loader, "\nNext: check its mode, and that the file system is not mounted noexec\n");
    if (error == ENOENT) fail("sluice: cannot find ", loader, "\nNext: keep bin/sluice in its unpacked folder, and use a symbolic link instead of a copy\n");
    fail("sluice: cannot run ", loader, "\nNext: check the free memory and the length of the command, or unpack the tarball again\n");
}

__asm__(".text\n.globl _start\n_start: xor %ebp, %ebp\n mov %rsp, %rdi\n call launch\n");
