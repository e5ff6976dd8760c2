"""Runs a command in another root as an unprivileged user, with the system calls of Linux 3.10.

enter_root.py ROOT [NAME=VALUE...] COMMAND...
"""

import ctypes
import errno
import os
import struct
import sys

USER = 1234
# finit_module, the last call that Linux 3.10 has on x86-64.
LAST_CALL = 313
CLONE_NEWUSER, PR_SET_SECCOMP, PR_SET_NO_NEW_PRIVS, SECCOMP_MODE_FILTER = 0x10000000, 22, 38, 2
LOAD_WORD, JUMP_IF_GREATER, RETURN, FAIL, ALLOW = 0x20, 0x25, 0x06, 0x00050000, 0x7FFF0000
UNAME26 = 0x0020000
libc = ctypes.CDLL(None, use_errno=True)


def check(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def become_user():
    maps = {"setgroups": "deny", "uid_map": f"{USER} {os.geteuid()} 1", "gid_map": f"{USER} {os.getegid()} 1"}
    check(libc.unshare(CLONE_NEWUSER))
    for name, text in maps.items():
        with open(f"/proc/self/{name}", "w") as file:
            file.write(text)


def imitate_old_kernel():
    # OpenSSL reads /dev/urandom instead of calling getrandom only if the kernel's version is below 4.8.
    check(min(0, libc.personality(UNAME26)))
    steps = [(LOAD_WORD, 0, 0, 0), (JUMP_IF_GREATER, 0, 1, LAST_CALL)]
    steps += [(RETURN, 0, 0, FAIL | errno.ENOSYS), (RETURN, 0, 0, ALLOW)]
    program = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    check(libc.prctl(PR_SET_NO_NEW_PRIVS, *map(ctypes.c_ulong, (1, 0, 0, 0))))
    check(libc.prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, struct.pack("HP", len(steps), ctypes.addressof(program))))


if __name__ == "__main__":
    root, *command = sys.argv[1:]
    while "=" in command[0]:
        name, value = command.pop(0).split("=", 1)
        os.environ[name] = value
    paths = [os.path.join(folder, command[0]) for folder in os.get_exec_path()]
    become_user()
    os.chroot(root)
    os.chdir("/")
    imitate_old_kernel()
    os.execv(next(filter(os.path.exists, paths)), command)
