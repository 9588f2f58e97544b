/* Streams: real ones of libc, over the world's descriptors. */
#include "tests/world/libc/sys.h"

#include <mntent.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdio_ext.h>

struct stream {
    struct resource resource;
    FILE *file;
    int fd; /* -1: its process has ended */
};

static ssize_t read_stream(void *arg, char *into, size_t size)
{
    return sys_read(((struct stream *)arg)->fd, into, size);
}

static ssize_t write_stream(void *arg, const char *data, size_t size)
{
    const struct stream *s = arg;
    ssize_t written = s->fd < 0 ? 0 : sys_write(s->fd, data, size);
    return written < 0 ? 0 : written;
}

static int seek_stream(void *arg, off64_t *offset, int whence)
{
    const struct stream *s = arg;
    *offset = s->fd < 0 ? -1 : sys_lseek(s->fd, *offset, whence);
    return *offset < 0 ? -1 : 0;
}

static int close_stream(void *arg)
{
    struct stream *s = arg;
    int status = s->fd < 0 ? 0 : sys_close(s->fd);
    list_remove(&s->resource.node);
    free(s);
    return status;
}

static struct stream *create(int fd, const char *mode)
{
    struct stream *s = xcalloc(1, sizeof *s);
    s->fd = fd;
    s->file = fopencookie(
        s, mode, (cookie_io_functions_t){read_stream, write_stream, seek_stream, close_stream});
    CHECK(s->file != NULL);
    return s;
}

static void abandon(struct resource *r)
{
    struct stream *s = (struct stream *)r;
    s->fd = -1;
    __fpurge(s->file);
    (void)fclose(s->file);
}

SYS(fdopen);
FILE *sys_fdopen(int fd, const char *mode)
{
    if (fd < 0)
        return NULL;
    struct stream *s = create(fd, mode);
    sys_own(&s->resource, abandon);
    return s->file;
}

SYS(fopen);
FILE *sys_fopen(const char *path, const char *mode)
{
    int flags = mode[0] == 'r' ? 0 : O_CREAT | (mode[0] == 'w' ? O_TRUNC : O_APPEND);
    flags |= strchr(mode, '+') ? O_RDWR : mode[0] == 'r' ? O_RDONLY : O_WRONLY;
    return sys_fdopen(sys_open(path, flags, 0644), mode);
}

SYS(setmntent);
FILE *sys_setmntent(const char *path, const char *mode)
{
    return sys_fopen(path, mode);
}

/* ---- the standard streams: without buffers, so that all processes can share them ---- */

FILE *sys_stdin, *sys_stdout, *sys_stderr;

__attribute__((constructor)) static void open_standard_streams(void)
{
    FILE **streams[] = {&sys_stdin, &sys_stdout, &sys_stderr};
    for (int fd = 0; fd <= STDERR_FILENO; fd++) {
        *streams[fd] = create(fd, fd == STDIN_FILENO ? "r" : "w")->file;
        CHECK(setvbuf(*streams[fd], NULL, _IONBF, 0) == 0);
    }
}

SYS(fileno);
int sys_fileno(FILE *file)
{
    LIST_EACH_OF(struct stream, s, &sys_process()->resources, resource.node)
        if (s->resource.destroy == abandon && s->file == file)
            return s->fd;
    return file == sys_stdin ? STDIN_FILENO : file == sys_stdout ? STDOUT_FILENO : STDERR_FILENO;
}

SYS(printf);
__attribute__((format(printf, 1, 2))) int sys_printf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int size = vfprintf(sys_stdout, format, args);
    va_end(args);
    return size;
}

__attribute__((format(printf, 2, 3))) int sys___printf_chk(int level, const char *format, ...);
int sys___printf_chk(int level, const char *format, ...)
{
    va_list args;
    (void)level;
    va_start(args, format);
    int size = vfprintf(sys_stdout, format, args);
    va_end(args);
    return size;
}

SYS(puts);
int sys_puts(const char *line)
{
    return fprintf(sys_stdout, "%s\n", line);
}

SYS(putchar);
int sys_putchar(int character)
{
    return fputc(character, sys_stdout);
}
