/* The replies that the kernel may not have acted on yet. replies.h has the proof. */
#include "fuse/kernel/replies.h"

#include <errno.h>
#include <linux/fuse.h>
#include <signal.h>

#include "common/base/banned.h"

static struct open_reply *slot_of(struct replies *all, pid_t thread)
{
    return &all->open[(uint32_t)thread % REPLIES_THREADS];
}

void replies_note(struct replies *all, pid_t thread, uint64_t inode, uint64_t now_ms)
{
    struct open_reply *reply = slot_of(all, thread);
    if (now_ms >= reply->taken_ms)
        *reply = (struct open_reply){.thread = thread, .inode = inode};
    if (thread <= 0 || reply->thread != thread) {
        all->unrecorded_ms = now_ms + REPLIES_LATE_MS;
        return;
    }
    reply->has_others = reply->has_others || reply->inode != inode;
    reply->taken_ms = now_ms + REPLIES_LATE_MS;
}

/* True for common requests for which the thread waits. One that the kernel sends in the background,
 * such as a read or a release, may be older than the thread's last reply. */
static bool is_synchronous(uint32_t opcode)
{
    switch (opcode) {
    case FUSE_LOOKUP:
    case FUSE_GETATTR:
    case FUSE_SETATTR:
    case FUSE_OPEN:
    case FUSE_FLUSH:
    case FUSE_OPENDIR:
    case FUSE_READDIRPLUS:
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_SYMLINK:
    case FUSE_LINK:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
        return true;
    default:
        return false;
    }
}

void replies_on_request(struct replies *all, pid_t thread, uint32_t opcode)
{
    struct open_reply *reply = slot_of(all, thread);
    if (reply->thread == thread && is_synchronous(opcode))
        reply->taken_ms = 0;
}

/* Unlike /proc, kill takes no lock of the thread, and uses this process's pid namespace, which is
 * that of the connection. A zombie, or a new thread with this id, only makes the recall wait. */
static bool has_ended(pid_t thread)
{
    return kill(thread, 0) != 0 && errno == ESRCH;
}

bool replies_are_taken(struct replies *all, uint64_t inode, uint64_t now_ms)
{
    for (struct open_reply *reply = all->open; reply < all->open + REPLIES_THREADS; reply++) {
        bool is_about_inode = reply->inode == inode || reply->has_others;
        if (now_ms >= reply->taken_ms || !is_about_inode)
            continue;
        if (!has_ended(reply->thread))
            return false;
        reply->taken_ms = 0;
    }
    return now_ms >= all->unrecorded_ms;
}

bool replies_may_be_discarded(const struct replies *all, uint64_t arrived_ms, uint64_t now_ms)
{
    bool is_slow = now_ms >= arrived_ms + REPLIES_LATE_MS;
    return is_slow && arrived_ms < all->invalidated_ms + REPLIES_LATE_MS;
}
