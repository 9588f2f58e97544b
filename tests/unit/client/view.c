/* A mount's file, and a copy of what it must contain. */
#include "tests/unit/client/view.h"

#include <string.h>

#include "client/core/upcalls.h"

struct view view;

uint64_t view_next_seed(void)
{
    static uint64_t seed;
    return ++seed;
}

void view_create(void)
{
    data_be_mount();
    data_create("a");
    view = (struct view){.handle = df.handle, .inode = client_handle_inode(df.handle)};
}

static void on_status(void *ret_status, int status)
{
    *(int *)ret_status = status;
}

struct buf *view_note_write(uint32_t offset, uint32_t size)
{
    struct buf *block = data_pattern(size, view_next_seed());
    memcpy(view.data + offset, block->data, size);
    view.size = offset + size > view.size ? offset + size : view.size;
    return block;
}

void view_write(uint32_t offset, uint32_t size)
{
    static int status;
    status = 1;
    client_write(view.handle, VIEW_START + offset, view_note_write(offset, size), 0, size,
                 on_status, &status);
    AWAIT(status == 0);
}

void view_create_with(uint32_t size)
{
    view_create();
    view_write(0, size);
    CU_ASSERT_EQUAL(data_flush(), 0);
}

void view_truncate(uint32_t size)
{
    CU_ASSERT_EQUAL(data_truncate(VIEW_START + size), 0);
    memset(view.data + size, 0, VIEW_SIZE - size);
    view.size = size;
}

static void on_read(void *ret_status, int status, const struct slice *pieces, unsigned count,
                    size_t size)
{
    bool is_same = size == view.size;
    for (size_t i = 0, at = 0; is_same && i < count; at += pieces[i++].size)
        is_same = memcmp(pieces[i].data, view.data + at, pieces[i].size) == 0;
    CU_ASSERT(is_same);
    *(int *)ret_status = status;
}

void view_expect_readable(void)
{
    static int status;
    status = 1;
    client_read_direct(view.handle, VIEW_START, VIEW_SIZE, on_read, &status);
    AWAIT(status == 0);
}

void view_expect_on_disks(void)
{
    static uint8_t stored[VIEW_SIZE];
    CU_ASSERT_EQUAL(df.cluster->files[view.inode].size, VIEW_START + view.size);
    CU_ASSERT(fake_cluster_read_disks(df.cluster, view.inode, VIEW_START, view.size, stored));
    CU_ASSERT(memcmp(stored, view.data, view.size) == 0);
}

void view_expect_saved(void)
{
    df.handle = view.handle;
    (void)data_wait();
    CU_ASSERT(data_flush() == 0 && df.worst == 0);
    CU_ASSERT_FALSE(client_handle_dirty(view.handle));
    view_expect_on_disks();
    view_expect_readable();
    CU_ASSERT_EQUAL(data_fsync(), 0);
    client_release(view.handle);
}

void view_lose_session(void)
{
    fake_cluster_end_session(df.cluster);
    session_lost(df.client, df.client->session.id);
}
