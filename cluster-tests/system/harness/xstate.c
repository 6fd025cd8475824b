/* A preloaded library that lets user-mode Linux 6.1 run on a processor with AMX.
 *
 * The guest's kernel keeps a process' extended registers in a buffer of a fixed size. The host
 * refuses to set these registers from a buffer that is shorter than the processor's whole state.
 * So this library pads the buffer with zeros, which is the state of unused AMX registers.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <stdint.h>
#include <string.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*real_ptrace)(int, pid_t, void *, void *);

__attribute__((constructor)) static void find_ptrace(void)
{
    real_ptrace = dlsym(RTLD_NEXT, "ptrace");
}

long ptrace(int request, pid_t process, void *address, void *data)
{
    /* The guest's kernel has small stacks, and only one thread that calls this function. */
    static char padded[1 << 16];
    const struct iovec *given = data;
    if (request != PTRACE_SETREGSET || (uintptr_t)address != NT_X86_XSTATE || given->iov_len > sizeof padded)
        return real_ptrace(request, process, address, data);
    memcpy(padded, given->iov_base, given->iov_len);
    /* The host shortens a buffer that is too long. */
    struct iovec whole = {padded, sizeof padded};
    return real_ptrace(request, process, address, &whole);
}
