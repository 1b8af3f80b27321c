/*
 * Imitates a kernel with pages of 64 KiB, when loaded with LD_PRELOAD. Debian has no such kernel.
 */
#include <dlfcn.h>
#include <errno.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define PAGE_BYTES 65536

long sysconf(int name)
{
    long (*const next)(int) = dlsym(RTLD_NEXT, "sysconf");

    return name == _SC_PAGESIZE ? PAGE_BYTES : next(name);
}

void *mmap(void *address, size_t len_bytes, int protection, int flags, int fd, off_t offset)
{
    /* A fixed mapping that ends inside a page would replace the start of the next mapping. */
    if (offset % PAGE_BYTES != 0 || ((flags & MAP_FIXED) != 0 && len_bytes % PAGE_BYTES != 0)) {
        errno = EINVAL;
        return MAP_FAILED;
    }
    return (void *)syscall(SYS_mmap, address, len_bytes, protection, flags, fd, offset);
}
