/*
 * Wraps the allocations of metastore code through the linker's --wrap, to inject failures and count
 * leaks. Allocations inside libraries are not affected.
 */
#include "tests/faults/heap.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "tests/faults/layer.h"

static atomic_llong live;

void *__real_malloc(size_t bytes);
void *__real_calloc(size_t count, size_t bytes);
void *__real_realloc(void *memory, size_t bytes);
void *__real_reallocarray(void *memory, size_t count, size_t bytes);
int __real_posix_memalign(void **out, size_t alignment, size_t bytes);
char *__real_strdup(const char *text);
void __real_free(void *memory);

void *__wrap_malloc(size_t bytes);
void *__wrap_calloc(size_t count, size_t bytes);
void *__wrap_realloc(void *memory, size_t bytes);
void *__wrap_reallocarray(void *memory, size_t count, size_t bytes);
int __wrap_posix_memalign(void **out, size_t alignment, size_t bytes);
char *__wrap_strdup(const char *text);
void __wrap_free(void *memory);

long long heap_live(void)
{
    return atomic_load(&live);
}

static void *count(void *memory)
{
    if (memory != NULL) {
        atomic_fetch_add(&live, 1);
    }
    return memory;
}

void *__wrap_malloc(size_t bytes)
{
    return layer_should_fail_alloc() ? NULL : count(__real_malloc(bytes));
}

void *__wrap_calloc(size_t number, size_t bytes)
{
    return layer_should_fail_alloc() ? NULL : count(__real_calloc(number, bytes));
}

void *__wrap_realloc(void *memory, size_t bytes)
{
    if (layer_should_fail_alloc()) {
        return NULL;
    }
    return memory == NULL ? count(__real_realloc(memory, bytes)) : __real_realloc(memory, bytes);
}

void *__wrap_reallocarray(void *memory, size_t number, size_t bytes)
{
    if (layer_should_fail_alloc()) {
        return NULL;
    }
    return memory == NULL ? count(__real_reallocarray(memory, number, bytes))
                          : __real_reallocarray(memory, number, bytes);
}

int __wrap_posix_memalign(void **out, size_t alignment, size_t bytes)
{
    int failed = layer_should_fail_alloc() ? ENOMEM : __real_posix_memalign(out, alignment, bytes);

    if (failed == 0) {
        (void)count(*out);
    }
    return failed;
}

char *__wrap_strdup(const char *text)
{
    return layer_should_fail_alloc() ? NULL : count(__real_strdup(text));
}

void __wrap_free(void *memory)
{
    if (memory != NULL) {
        atomic_fetch_sub(&live, 1);
    }
    __real_free(memory);
}
