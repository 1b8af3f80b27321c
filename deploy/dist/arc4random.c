/*
 * Two functions that glibc lacks before version 2.36, for the libraries in the tarball. See
 * glibc.py. libsodium takes the bytes from the kernel, as glibc does.
 */
#include <sodium.h>
#include <stdlib.h>

uint32_t arc4random(void)
{
    return randombytes_random();
}

void arc4random_buf(void *dst, size_t len_bytes)
{
    randombytes_buf(dst, len_bytes);
}
