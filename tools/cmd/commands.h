/* Every command of `cairn`; each is described beside its code, and main.c groups them. */
#ifndef CAIRN_TOOLS_CMD_COMMANDS_H
#define CAIRN_TOOLS_CMD_COMMANDS_H

#include "tools/cli/cluster.h"
#include "tools/cli/command.h"
#include "tools/cli/places.h"

extern const struct command command_alert_set, command_alert_test, command_alert_ls,
    command_alert_off, command_alert_run;
extern const struct command command_client_add, command_client_ls, command_client_rm,
    command_client_evict;
extern const struct command command_cluster_init, command_token, command_join;
extern const struct command command_cluster_stop, command_cluster_accept_time;
extern const struct command command_config_show, command_config_get, command_config_set,
    command_config_script;
extern const struct command command_cp, command_sync;
extern const struct command command_damage_ls, command_damage_truncate, command_scrub;
extern const struct command command_bench, command_trace, command_support_bundle;
extern const struct command command_audit, command_du;
extern const struct command command_file_locate;
extern const struct command command_dev_up, command_dev_down, command_dev_status, command_dev_kill,
    command_dev_start;
extern const struct command command_dev_add_chunk, command_dev_remove_chunk;
extern const struct command command_dev_add_meta, command_dev_remove_meta;
extern const struct command command_server_drain, command_server_decommission, command_target_drain;
extern const struct command command_server_retire, command_target_add, command_target_replace;
extern const struct command command_meta_dump;
extern const struct command command_ls, command_stat, command_cat, command_mkdir, command_mv;
extern const struct command command_fsck;
extern const struct command command_gateway_ls, command_gateway_forget, command_gateway_report;
extern const struct command command_job_ls, command_job_show, command_job_set, command_job_pause,
    command_job_resume, command_job_cancel;
extern const struct command command_key_change;
extern const struct command command_meta_ls, command_meta_checkpoint, command_meta_transfer;
extern const struct command command_meta_add, command_meta_remove;
extern const struct command command_meta_recover, command_meta_backup, command_meta_restore;
extern const struct command command_offsite_done, command_offsite_off;
extern const struct command command_protection;
extern const struct command command_mirror_follow, command_mirror_status, command_mirror_run,
    command_mirror_verify, command_mirror_switchover, command_mirror_failover, command_mirror_end;
extern const struct command command_mount, command_flush, command_umount;
extern const struct command command_quota_set, command_quota_rm, command_quota_ls;
extern const struct command command_rm;
extern const struct command command_storage_set, command_storage_get, command_storage_ls,
    command_storage_warm;
extern const struct command command_replicas_set;
extern const struct command command_server_maintenance, command_server_activate,
    command_server_remove, command_server_forget, command_target_remove, command_target_forget,
    command_target_accept;
extern const struct command command_server_ls, command_target_ls, command_status, command_health;
extern const struct command command_snapshot_create, command_snapshot_schedule, command_snapshot_rm,
    command_snapshot_ls, command_snapshot_hold, command_snapshot_restore, command_snapshot_diff;
extern const struct command command_top;
extern const struct command command_trash_ls, command_trash_restore, command_trash_purge,
    command_trash_off, command_trash_on;
extern const struct command command_upgrade;
extern const struct command command_web;

/* ---- options that several commands share ---- */

#define DIRECTORY_OPTION                                                                     \
    {                                                                                        \
        "dir", 'd', OPTION_VALUE, "DIRECTORY", "directory of the dev cluster (or CAIRN_DEV)" \
    }
#define WATCH_OPTION                                                             \
    {                                                                            \
        "watch", 'w', OPTION_MAYBE, "SECONDS", "refresh the output periodically" \
    }

/* Prints what the operator must do after a restore or a recovery. */
void restore_tell_next(void);

/* Prints the address of the page with its token, as one line. */
struct key;
void web_print_url(const struct key *key, const char *address);

#endif
