/* What the fuzz targets share, and the two functions that libFuzzer calls. */
#include "config.h" /* first: memfd_create */
#include "tests/fuzz/fuzz.h"

#include <signal.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "common/base/checksum.h"

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void ask_to_end(int number)
{
    (void)number;
    (void)raise(SIGUSR1); /* libFuzzer ends behind the present input */
}

/* A run ends at its limit of CPU time, so that it does the same work on a busy machine. */
int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    (void)argc, (void)argv;
    CHECK(signal(SIGXCPU, ask_to_end) != SIG_ERR);
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    fuzz_target(slice_of(data, size));
    return 0;
}

void fuzz_note_accepted(void)
{
    static bool is_said;
    if (!is_said)
        (void)fputs("an input was accepted\n", stderr);
    is_said = true;
}

struct slice fuzz_take_bytes(struct slice *in, size_t size_max)
{
    struct slice taken = slice_of(in->data, size_max < in->size ? size_max : in->size);
    *in = slice_of(in->data + taken.size, in->size - taken.size);
    return taken;
}

uint64_t fuzz_take(struct slice *in, unsigned size)
{
    uint64_t number = 0;
    struct slice taken = fuzz_take_bytes(in, size);
    memcpy(&number, taken.data, taken.size);
    return number;
}

char *fuzz_take_text(struct slice *in)
{
    char *text = strndup((const char *)in->data, in->size);
    CHECK(text != NULL);
    (void)fuzz_take_bytes(in, strlen(text) + 1);
    return text;
}

void fuzz_spoil(struct slice *in, uint8_t *data, size_t size)
{
    for (uint64_t count = fuzz_take(in, 1); count > 0 && in->size > 0; count--) {
        size_t at = fuzz_take(in, 2);
        struct slice change = fuzz_take_bytes(in, fuzz_take(in, 1));
        if (size == 0)
            continue;
        at %= size;
        memcpy(data + at, change.data, change.size < size - at ? change.size : size - at);
    }
}

void fuzz_checksum(uint8_t *data, size_t size)
{
    if (size < 4)
        return;
    uint32_t crc = checksum_crc32(0, data, size - 4);
    memcpy(data + size - 4, &crc, 4);
}

uint8_t *fuzz_copy(struct slice bytes)
{
    uint8_t *copy = malloc(bytes.size);
    CHECK(copy != NULL);
    return bytes.size ? memcpy(copy, bytes.data, bytes.size) : copy;
}

int fuzz_file(struct slice bytes)
{
    static int fd = -1;
    if (fd < 0)
        fd = memfd_create("fuzz", MFD_CLOEXEC);
    CHECK(pwrite(fd, bytes.data, bytes.size, 0) == (ssize_t)bytes.size);
    CHECK(ftruncate(fd, (off_t)bytes.size) == 0);
    return fd;
}
