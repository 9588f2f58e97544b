/* Drills on the keys of clients (P7, P8, P9): what each kind of key may do, as
 * docs/reference/keys.md lists it. The second client gets the key, and the first one checks. */
#include "config.h"

#include <string.h>
#include <sys/stat.h>

#include "tests/sim/cluster/drill.h"
#include "tests/world/files.h"

enum { NOBODY = 65534 };

static struct machine *tenant(void)
{
    return site.clients[1];
}

/* Unmounts, and replaces the host's key with that of a new client. */
static void install_key(const char *name_and_options)
{
    daemon_stop(&tenant()->daemons[MOUNT]);
    struct outcome added =
        run_on(site.admin, MINUTE, "cairn client add %s --print-key", name_and_options);
    const char *key = strstr(added.text, "cairn1-");
    EXPECT(added.status == EXIT_GOOD && key);
    files_write(tenant()->host, "/etc/cairn/key", slice_of(key, strcspn(key, "\n")));
}

static void mount_with_key(const char *name_and_options)
{
    install_key(name_and_options);
    daemon_start(&tenant()->daemons[MOUNT]);
    AWAIT(mount_is_up(tenant()));
}

static void expect_allowed(const char *command)
{
    struct outcome o = run_on(tenant()->host, MINUTE, "cairn %s", command);
    if (o.status != EXIT_GOOD)
        world_fail("cairn %s ends with %d: %s", command, o.status, o.text);
}

static void expect_refused(const char *command, const char *reason)
{
    struct outcome o = run_on(tenant()->host, MINUTE, "cairn %s", command);
    if (o.status != EXIT_NOT_ALLOWED || !strstr(o.text, reason))
        world_fail("cairn %s must say \"%s\", but ends with %d: %s", command, reason, o.status,
                   o.text);
}

static int change_mode(struct machine *client, uint64_t inode, uint32_t mode)
{
    return mount_call(client,
                      CALL(setattr, .inode = inode, .set = {.valid = SETATTR_MODE, .mode = mode}));
}

static void only_admins_administer(void)
{
    install_key("plain");
    expect_allowed("mkdir cairn:/d/plain");
    expect_refused("client ls", "no admin rights");
    expect_refused("snapshot create cairn:/d first", "no admin rights");

    install_key("boss --admin");
    expect_allowed("client ls");
    expect_allowed("snapshot create cairn:/d first");
    expect_refused("snapshot rm cairn:/d first --yes", "only a server");
    expect_refused("client add friend --print-key", "only a server");

    insist(GOOD, "client rm boss --yes");
    expect_refused("client ls", "revoked");
    expect_refused("ls cairn:/d", "revoked");
}

static void watchers_only_watch(void)
{
    (void)sample_put("d/f", BLOCK_SIZE);
    install_key("monitor --watch");
    expect_allowed("client ls");
    expect_refused("cat cairn:/d/f", "for monitoring only");
    expect_refused("config set scrub_every 7d", "for monitoring only");
}

static void readers_change_nothing(void)
{
    struct sample s = sample_put("d/f", BLOCK_SIZE);
    mount_with_key("reader --read-only");
    expect_allowed("cp cairn:/d/f /tmp/f");
    EXPECT(mount_call(tenant(), CALL(mkdir, .inode = ROOT_INODE, .name = "new")) == -ERR_READ_ONLY);
    EXPECT(change_mode(tenant(), s.inode, 0777) == -ERR_READ_ONLY);
    expect_refused("rm cairn:/d/f", "read-only");
    sample_check(&s);
}

/* A mount takes any inode number from its caller, as a hostile one would. */
static void tenants_stay_in_their_export(void)
{
    struct sample outside = sample_put("d/f", BLOCK_SIZE);
    mount_with_key("web --only /export");
    struct call *inside = CALL(mknod, .inode = ROOT_INODE, .name = "own");
    EXPECT(mount_call(tenant(), inside) == 0);
    EXPECT(mount_call(tenant(), CALL(sync, .inode = ROOT_INODE)) == 0);
    insist(GOOD, "stat cairn:/export/own");

    EXPECT(mount_call(tenant(), CALL(lookup, .inode = ROOT_INODE, .name = "d")) == -ERR_NO_ENTRY);
    EXPECT(mount_call(tenant(), CALL(getattr, .inode = outside.inode)) == -ERR_REFUSED);
    EXPECT(mount_call(tenant(), CALL(open, .inode = outside.inode, .flags = OPEN_READ)) ==
           -ERR_REFUSED);
    EXPECT(change_mode(tenant(), outside.inode, 0777) == -ERR_REFUSED);
    sample_check(&outside);
}

/* Each call of these mounts comes from root. */
static void root_becomes_another_user(void)
{
    struct sample roots = sample_put("d/f", BLOCK_SIZE);
    struct call *made = CALL(mknod, .inode = ROOT_INODE, .name = "new");
    EXPECT(change_mode(site.clients[0], ROOT_INODE, 0777) == 0);
    mount_with_key("guarded --squash-root");
    EXPECT(mount_call(tenant(), made) == 0 && made->attr.uid == NOBODY);
    EXPECT(change_mode(tenant(), roots.inode, 0777) == -ERR_PERMISSION);

    mount_with_key("gateway --only /export --as 1501:100");
    struct sample export = sample_at(&roots, "export");
    EXPECT(change_mode(site.clients[0], export.inode, 0777) == 0);
    EXPECT(mount_call(tenant(), made) == 0 && made->attr.uid == 1501 && made->attr.gid == 100);
    EXPECT(change_mode(tenant(), made->attr.inode, 0755) == 0);
    EXPECT(change_mode(tenant(), made->attr.inode, S_ISUID | 0755) == -ERR_PERMISSION);
}

/* ---- a fair share ---- */

static void tenant_saves(const char *name, uint8_t disk_class)
{
    static uint8_t data[BLOCK_SIZE] = {1};
    struct call *made = CALL(create, .inode = ROOT_INODE, .name = name, .flags = OPEN_WRITE);
    EXPECT(mount_call(tenant(), made) == 0);
    EXPECT(mount_call(tenant(),
                      CALL(write, .handle = made->handle, .size = sizeof data, .data = data)) == 0);
    EXPECT(mount_call(tenant(), CALL(fsync, .handle = made->handle)) == 0);
    EXPECT(mount_call(tenant(), CALL(release, .handle = made->handle)) == 0);
    struct places p = replicas_of(made->attr.inode);
    EXPECT(p.count > 0 && p.at[0].drive->disk_class == disk_class);
}

/* S50: an honest tenant is never refused. */
static void tenants_follow_their_class(void)
{
    mount_with_key("web --only /export");
    tenant_saves("first", CLASS_DEFAULT);
    insist(GOOD, "storage set cairn:/export --disks ssd");
    tenant_saves("second", CLASS_SSD);
    insist(GOOD, "storage set cairn:/export --disks default -r --wait");
    tenant_saves("third", CLASS_DEFAULT);
}

static int tenant_links(unsigned number)
{
    static uint8_t target[4000];
    char name[NAME_SIZE];
    memset(target, 'x', sizeof target);
    (void)snprintf(name, sizeof name, "%u", number);
    return mount_call(tenant(), CALL(symlink, .inode = ROOT_INODE, .name = name,
                                     .size = sizeof target, .data = target));
}

/* S49, L44: each link that the mount has acknowledged exists. */
static void a_tenant_fills_only_its_share(void)
{
    unsigned count = 0;
    int status;
    mount_with_key("web --only /export");
    while ((status = tenant_links(count)) == 0)
        count++;
    EXPECT(status == -ERR_NO_SPACE && count > 1000 && count < 3000); /* a third of 32 MiB */
    EXPECT(mount_call(tenant(), CALL(sync, .inode = ROOT_INODE)) == 0);
    insist(GOOD, "stat cairn:/export/%u", count - 1);
    AWAIT(health_says("EXPORT_FULL"));
    make_leader(site.servers[0]);
    make_leader(site.servers[1]);
    EXPECT(tenant_links(count) == -ERR_NO_SPACE);
    struct sample others = sample_create("d/f", BLOCK_SIZE);
    sample_check(&others);
    insist(GOOD, "snapshot create cairn:/d s");

    for (unsigned i = 0; i < count / 2; i++) {
        char name[NAME_SIZE];
        (void)snprintf(name, sizeof name, "%u", i);
        EXPECT(mount_call(tenant(), CALL(unlink, .inode = ROOT_INODE, .name = name)) == 0);
    }
    insist(GOOD, "trash purge cairn:/export --yes");
    AWAIT(tenant_links(count) == 0);
    expect_sound();
}

static void forge_a_write(void *handle)
{
    (void)mount_call(site.clients[0], CALL(forge, .handle = *(struct handle *)handle));
}

/* A forged request belongs to no file, so the test must end it, or the mount seems to leak. */
static void a_forger_unmounts(void)
{
    struct sample s = sample_put("d/f", BLOCK_SIZE);
    struct handle handle = sample_open(&s, OPEN_READ);
    for (unsigned i = 0; i < site.server_count; i++) {
        chunkserver(i)->pauses++;
        daemon_settle(chunkserver(i));
    }
    world_spawn(forge_a_write, &handle);
    world_sleep_us(10 * MS);
    remount();
}

const struct drill rights_drills[] = {
    DRILL(only_admins_administer, 2, 1, 1),
    DRILL(watchers_only_watch, 2, 1, 1),
    DRILL(readers_change_nothing, 2, 1, 1),
    DRILL(tenants_stay_in_their_export, 2, 1, 1),
    DRILL(root_becomes_another_user, 2, 1, 1),
    DRILL(tenants_follow_their_class, 2, 2, 1, .second_class = CLASS_SSD),
    DRILL(a_forger_unmounts, 2, 1, 1),
    DRILL(a_tenant_fills_only_its_share, 3, 1, 1, .metaservers = 3, .database_mib = 32),
    {NULL, NULL, {0}},
};
