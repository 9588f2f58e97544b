/* cairn: the groups of commands, in the order of --help. The commands are in cmd/. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/net/rpc_client.h"
#include "config.h"
#include "tools/cmd/commands.h"
#include "admin/report/redact.h"

static const struct command *const dev_commands[] = {
    &command_dev_up,           &command_dev_down,
    &command_dev_status,       &command_dev_kill,
    &command_dev_start,        &command_dev_add_meta,
    &command_dev_remove_meta,  &command_dev_add_chunk,
    &command_dev_remove_chunk, NULL,
};

static const struct command *const server_commands[] = {
    &command_server_ls,           &command_server_retire,      &command_server_drain,
    &command_server_decommission, &command_server_maintenance, &command_server_activate,
    &command_server_remove,       &command_server_forget,      NULL,
};

static const struct command *const disk_commands[] = {
    &command_target_ls,     &command_target_add,    &command_target_replace, &command_target_drain,
    &command_target_remove, &command_target_forget, &command_target_accept,  NULL,
};

static const struct command *const job_commands[] = {
    &command_job_ls,
    &command_job_show,
    &command_job_set,
    &command_job_pause,
    &command_job_resume,
    &command_job_cancel,
    NULL,
};

static const struct command *const config_commands[] = {
    &command_config_show, &command_config_get, &command_config_set, &command_config_script, NULL,
};

static const struct command *const meta_commands[] = {
    &command_meta_ls,      &command_meta_checkpoint,
    &command_meta_add,     &command_meta_remove,
    &command_meta_recover, &command_meta_transfer,
    &command_meta_dump,    &command_meta_backup,
    &command_meta_restore, NULL,
};

static const struct command *const replicas_commands[] = {
    &command_replicas_set,
    &command_storage_get,
    NULL,
};

static const struct command *const storage_commands[] = {
    &command_storage_set, &command_storage_get, &command_storage_ls, &command_storage_warm, NULL,
};

static const struct command *const quota_commands[] = {
    &command_quota_set,
    &command_quota_rm,
    &command_quota_ls,
    NULL,
};

static const struct command *const snapshot_commands[] = {
    &command_snapshot_create,   &command_snapshot_hold,
    &command_snapshot_ls,       &command_snapshot_rm,
    &command_snapshot_schedule, &command_snapshot_diff,
    &command_snapshot_restore,  NULL,
};

static const struct command *const cluster_commands[] = {
    &command_cluster_init,
    &command_cluster_stop,
    &command_cluster_accept_time,
    NULL,
};

static const struct command *const client_commands[] = {
    &command_client_add, &command_client_ls, &command_client_rm, &command_client_evict, NULL,
};

static const struct command *const key_commands[] = {
    &command_key_change,
    NULL,
};

static const struct command *const damage_commands[] = {
    &command_damage_ls,
    &command_damage_truncate,
    NULL,
};

static const struct command *const file_commands[] = {
    &command_file_locate,
    NULL,
};

static const struct command *const trash_commands[] = {
    &command_trash_ls,  &command_trash_restore, &command_trash_purge,
    &command_trash_off, &command_trash_on,      NULL,
};

static const struct command *const mirror_commands[] = {
    &command_mirror_follow,   &command_mirror_status,
    &command_mirror_verify,   &command_mirror_switchover,
    &command_mirror_failover, &command_mirror_end,
    &command_mirror_run,      NULL,
};

static const struct command *const offsite_commands[] = {
    &command_offsite_done,
    &command_offsite_off,
    NULL,
};

static const struct command *const gateway_commands[] = {
    &command_gateway_ls,
    &command_gateway_forget,
    &command_gateway_report,
    NULL,
};

static const struct command *const alert_commands[] = {
    &command_alert_set, &command_alert_test, &command_alert_ls,
    &command_alert_off, &command_alert_run,  NULL,
};

static const struct command dev_group = {
    .name = "dev",
    .summary = "run a test cluster on this machine",
    .subcommands = dev_commands,
};

static const struct command cluster_group = {
    .name = "cluster",
    .summary = "create and manage a cluster on several machines",
    .subcommands = cluster_commands,
};

static const struct command client_group = {
    .name = "client",
    .summary = "manage client hosts, their keys and their sessions",
    .subcommands = client_commands,
};

static const struct command key_group = {
    .name = "key",
    .summary = "manage the cluster key",
    .subcommands = key_commands,
};

static const struct command server_group = {
    .name = "server",
    .summary = "manage chunkservers, which store file data",
    .subcommands = server_commands,
};

static const struct command disk_group = {
    .name = "disk",
    .alias = "target",
    .summary = "add, replace, drain and remove the disks of chunkservers",
    .subcommands = disk_commands,
};

static const struct command job_group = {
    .name = "job",
    .summary = "manage background jobs, such as drains",
    .subcommands = job_commands,
};

static const struct command config_group = {
    .name = "config",
    .summary = "show and change cluster-wide settings",
    .subcommands = config_commands,
};

static const struct command meta_group = {
    .name = "meta",
    .summary = "manage metaservers, which store metadata",
    .subcommands = meta_commands,
};

static const struct command storage_group = {
    .name = "storage",
    .summary = "show and set replicas, disk classes and erasure coding",
    .subcommands = storage_commands,
};

static const struct command replicas_group = {
    .name = "replicas",
    .summary = "show and set replicas; a short form of cairn storage",
    .subcommands = replicas_commands,
};

static const struct command quota_group = {
    .name = "quota",
    .summary = "manage the quotas of directories, users and groups",
    .subcommands = quota_commands,
};

static const struct command snapshot_group = {
    .name = "snapshot",
    .summary = "create, schedule and restore snapshots of directories",
    .subcommands = snapshot_commands,
};

static const struct command damage_group = {
    .name = "damage",
    .summary = "find files that have lost data",
    .subcommands = damage_commands,
};

static const struct command file_group = {
    .name = "file",
    .summary = "show where a file is stored",
    .subcommands = file_commands,
};

static const struct command trash_group = {
    .name = "trash",
    .summary = "list, restore and purge removed files",
    .subcommands = trash_commands,
};

static const struct command offsite_group = {
    .name = "offsite",
    .summary = "record off-site backups, so that health warns when one is overdue",
    .subcommands = offsite_commands,
};

static const struct command mirror_group = {
    .name = "mirror",
    .summary = "keep a standby at a second site: failover, switchover and failback",
    .subcommands = mirror_commands,
};

static const struct command gateway_group = {
    .name = "gateway",
    .summary = "list the SMB and NFS gateways that fail over",
    .subcommands = gateway_commands,
};

static const struct command alert_group = {
    .name = "alert",
    .summary = "send alerts by mail or webhook when health changes",
    .subcommands = alert_commands,
};

/* clang-format off */
static const struct command *const commands[] = {
    COMMAND_HEADING("Set up"),
    &cluster_group, &command_token, &command_join, &command_mount, &command_flush, &command_umount,
    &dev_group,
    COMMAND_HEADING("Monitor and diagnose"),
    &command_status, &command_health, &alert_group, &command_web, &command_top, &command_trace,
    &command_audit, &command_bench, &command_support_bundle,
    COMMAND_HEADING("Manage the cluster"),
    &server_group, &disk_group, &meta_group, &client_group, &job_group, &config_group, &key_group,
    &gateway_group, &command_upgrade,
    COMMAND_HEADING("Manage storage"),
    &storage_group, &replicas_group, &quota_group, &snapshot_group, &trash_group, &offsite_group,
    &mirror_group, &command_protection,
    COMMAND_HEADING("Check integrity"),
    &command_scrub, &damage_group, &command_fsck, &file_group,
    COMMAND_HEADING("Work with files"),
    &command_cp, &command_sync, &command_ls, &command_stat, &command_du, &command_cat,
    &command_mkdir, &command_rm, &command_mv,
    NULL,
};
/* clang-format on */

/* For the audit log, if this command changes the cluster. */
static void note_purpose(int argc, char **argv)
{
    struct bytes line = {0}, safe = {0};
    const char *user = getenv("SUDO_USER");
    for (int i = 1; i < argc && line.size < 2 * sizeof rpc_purpose.command; i++) {
        bytes_append(&line, " ", 1);
        bytes_append(&line, argv[i], strlen(argv[i]));
    }
    redact(bytes_slice(&line), &safe);
    bytes_append(&safe, "", 1);
    (void)snprintf(rpc_purpose.command, sizeof rpc_purpose.command, "cairn%s", (char *)safe.data);
    if (user && *user)
        (void)snprintf(rpc_purpose.user, sizeof rpc_purpose.user, "%s", user);
    else if (getuid() == 0)
        (void)snprintf(rpc_purpose.user, sizeof rpc_purpose.user, "root");
    else /* the user database may be slow, and each command passes here */
        (void)snprintf(rpc_purpose.user, sizeof rpc_purpose.user, "%u", getuid());
    bytes_release(&line);
    bytes_release(&safe);
}

int main(int argc, char **argv)
{
    static char help[] = "--help";
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        (void)printf("cairn %s\n", PACKAGE_VERSION);
        return command_end(EXIT_GOOD);
    }
    if (argc > 1 && strcmp(argv[1], "help") == 0) { /* becomes: cairn WORD... --help */
        int end = 1;
        for (; end + 1 < argc && argv[end + 1][0] != '-'; end++)
            argv[end] = argv[end + 1];
        argv[end] = help;
        argc = end + 1;
    }
    note_purpose(argc, argv);
    return command_end(command_run(commands, "cairn", argc, argv));
}
