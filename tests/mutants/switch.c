/* A preloaded library that maps the switches of the mutants into each process of a test. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/mutants/switch.h"

__attribute__((constructor)) static void map_switches(void)
{
    int fd = open("/run/switches", O_RDWR);
    if (fd < 0 || mmap((void *)MUTANT_SWITCHES, (size_t)lseek(fd, 0, SEEK_END),
                       PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, fd, 0) == MAP_FAILED)
        abort();
    (void)close(fd);
}
