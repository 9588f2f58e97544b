/* Preloaded into all processes of a cluster: cuts the power behind the nth message of a write.
 *
 *   LD_PRELOAD=cut-at.so CUT_AT=CONTROL CUT_DISK=DIRECTORY cairn dev up ...
 *
 * CONTROL is a file of `struct control`, shared with cow.py. The cut shuts down the ext4 at
 * DIRECTORY without a flush. From then on, no process sends anything. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <openssl/ssl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#define EXT4_IOC_SHUTDOWN _IOR('X', 125, uint32_t)
enum { WITHOUT_FLUSH = 2, CODE_AT = 6 }; /* the latter as in common/wire/frame.h */

struct control {
    _Atomic uint32_t target; /* 0 = not armed */
    _Atomic uint32_t count;
    _Atomic uint32_t is_cut;
    uint32_t code; /* of message number `target` */
    bool is_counted[UINT16_MAX + 1];
};

static struct control *control;
static const char *disk;
static thread_local bool is_due;

__attribute__((constructor)) static void begin(void)
{
    const char *path = getenv("CUT_AT");
    disk = getenv("CUT_DISK");
    int fd = path && disk ? open(path, O_RDWR | O_CLOEXEC) : -1;
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (control == MAP_FAILED)
        abort();
    (void)close(fd);
}

static void count_frames(const uint8_t *at, size_t size)
{
    static const char magic[] = "CRN1\2";
    const uint8_t *end = at + size;
    while (control->target && (at = memmem(at, (size_t)(end - at), magic, sizeof magic - 1)) &&
           end - at > CODE_AT + 1) {
        at += CODE_AT;
        uint32_t code = at[0] | (uint32_t)at[1] << 8;
        if (control->is_counted[code] && ++control->count == control->target) {
            control->code = code;
            is_due = true;
        }
    }
}

int SSL_write_ex(SSL *ssl, const void *buf, size_t num, size_t *written)
{
    typeof(&SSL_write_ex) real;
    *(void **)&real = dlsym(RTLD_NEXT, "SSL_write_ex");
    count_frames(buf, num);
    return real(ssl, buf, num, written);
}

ssize_t sendmsg(int fd, const struct msghdr *message, int flags)
{
    typeof(&sendmsg) real;
    *(void **)&real = dlsym(RTLD_NEXT, "sendmsg");
    for (size_t i = 0; i < message->msg_iovlen; i++)
        count_frames(message->msg_iov[i].iov_base, message->msg_iov[i].iov_len);
    while (!is_due && control->target && control->count >= control->target)
        (void)pause();
    ssize_t result = real(fd, message, flags);
    if (is_due)
        control->is_cut = ioctl(open(disk, O_RDONLY | O_CLOEXEC), EXT4_IOC_SHUTDOWN,
                                &(uint32_t){WITHOUT_FLUSH}) == 0;
    is_due = false;
    return result;
}
