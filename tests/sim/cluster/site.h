/* The site: servers with their disks and daemons, clients, and the operator's host. The seed draws
 * its shape. Like systemd, it starts each daemon that should run. */
#ifndef CAIRN_TESTS_SIM_CLUSTER_SITE_H
#define CAIRN_TESTS_SIM_CLUSTER_SITE_H

#include "common/base/layout.h"
#include "tests/world/process.h"

#define MIB              ((uint64_t)1 << 20)
#define GIB              ((uint64_t)1 << 30)
#define METASERVER_CONF  "/etc/cairn/metaserver.conf"
#define CHUNKSERVER_CONF "/etc/cairn/chunkserver.conf"
enum {
    SERVERS_MAX = 8, /* at a time */
    DRIVES_MAX = 4,  /* of one server, at a time */
    CLIENTS_MAX = 3,
    META_PORT = 7001,
    TEXT_SIZE = 256,
};

enum program { METASERVER, CHUNKSERVER, MOUNT, PROGRAMS };

struct daemon {
    struct machine *machine;
    enum program program;
    struct process *process; /* the last one, which may have ended; or NULL */
    bool is_wanted;          /* by the operator */
    /* Faults count themselves here, so that they may overlap. Then they call daemon_settle. */
    unsigned kills, pauses;
    uint64_t started_us;
    bool may_exit;       /* its next end is no finding */
    bool has_met_errors; /* it last ended by an exit while its disk returned errors */
    struct world_timer restart;
};

/* A passing fault of a disk. */
struct trouble {
    bool is_active, hangs;
    unsigned error_percent; /* of its changes and flushes */
    uint64_t slow_us;
    int next_error; /* the errno of its next call; 0 = none */
};

struct drive {
    struct machine *machine;
    struct disk *disk; /* NULL: this bay is empty */
    unsigned number;   /* of its target; 0 for the system disk */
    uint8_t disk_class;
    struct trouble trouble;
    bool is_listed; /* in the chunkserver's configuration */
    bool is_dead;
    unsigned fillers; /* faults that keep it full */
};

struct machine {
    struct host *host;
    struct daemon daemons[PROGRAMS];
    struct drive system, drives[DRIVES_MAX];
    unsigned last_drive_number;
    unsigned zone, rack;      /* each rack lies in one zone */
    unsigned meta_id;         /* 0: it has no metaserver */
    uint64_t meta_since_us;   /* when it got its metaserver */
    uint64_t leader_term;     /* the last in which its metaserver has led */
    bool founds;              /* its metaserver is one of the first, or was restored */
    unsigned outages;         /* faults that keep its power off */
    uint64_t disk_trouble_us; /* until then a daemon may exit because of a disk */
    uint64_t cache_doubt_us;  /* when it last lost power, or its chunkserver died in a flush */
    unsigned silences;        /* of a client: faults that may keep it from the leader */
    uint64_t silenced_us;     /* when such a fault last ended */
};

/* A site with equal servers and disks, and with few shards. */
struct shape {
    unsigned servers, drives, replicas;
    uint8_t second_class;   /* of the last disk of each server */
    unsigned metaservers;   /* 0 = one */
    unsigned zones;         /* the servers take turns; 0 = none */
    unsigned clients;       /* 0 = by lot */
    unsigned segment_bytes; /* of the metaservers' logs, with a tiny ballast; 0 = the default */
    unsigned shards;        /* 0 = 8 */
    unsigned database_mib;  /* database_max; 0 = 1 GiB */
};

struct client_options;

extern struct site {
    struct shape shape; /* set before site_found; zero = by lot */
    struct machine *servers[SERVERS_MAX], *clients[CLIENTS_MAX];
    unsigned server_count, client_count;
    struct host *admin;    /* the operator's; no fault stops it */
    unsigned replicas;     /* of the cluster */
    unsigned replicas_max; /* that a directory was ever given */
    uint8_t second_class;  /* each server has a disk of this class, too; CLASS_DEFAULT = none */
    uint8_t codes[2];      /* the cold layouts that its operator uses; 0 = nothing cools */
    unsigned meta_count;   /* that the operator wants */
    unsigned zone_count, rack_count; /* 1: the servers do not name theirs */
    unsigned last_meta_id;
    bool is_nearly_full, has_rotted, has_lost_headers, has_lost_disks, has_differing_replicas;
    bool has_torn_writes;    /* a chunkserver has logged that it has accepted one */
    bool has_small_disks;    /* of some MiB, so that a test can fill them; set before site_found */
    bool has_full_export;    /* one may be at its limit now */
    bool has_had_quota;      /* a tight one */
    bool has_forged;         /* a client has attacked a snapshot */
    bool has_reverted_mount; /* or one that was cloned while it ran */
    bool has_gone_back;      /* the metadata was lost, and an older state came back */
    bool is_calm;            /* the faults are over and the cluster has healed: nothing may fail */
    uint64_t short_us;       /* when a disk was last nearly full; NEVER while one is */
    unsigned bad_path_count; /* faults of the network that last */
    /* Hears of each call to a server's disk, before it has an effect; or NULL. It may sleep. */
    void (*on_disk_call)(struct drive *drive, const struct disk_call *call);
    /* Changes the options of each mount that starts; or NULL. */
    void (*tune_mount)(const struct host *host, struct client_options *options);
} site;

/* Draws a cluster, starts it, and waits until it serves. A small one has at most three servers. */
void site_found(bool is_small);
/* Stops all daemons by SIGTERM. Each must end cleanly. */
void site_stop(void);

/* ---- choosing ---- */

struct machine *any_server(void);
struct machine *any_client(void);
struct machine *any_metaserver(void);
struct drive *any_drive(struct machine *server); /* not its system disk */
unsigned drive_count(const struct machine *server);
/* True if its server has no other disk of its class. */
bool drive_is_last(const struct drive *drive);
unsigned metaserver_count(void);

/* ---- daemons and power ---- */

/* Starts, kills, stops or continues the process, as the fields of `d` say. */
void daemon_settle(struct daemon *d);
/* True if a target of the server is inside a syncfs, as its note in /dev/shm says (D47). */
bool machine_is_in_syncfs(const struct machine *server);
bool daemon_runs(const struct daemon *d);
/* Sends SIGTERM, and waits for the end. The daemon is no longer wanted. */
void daemon_stop(struct daemon *d);
void daemon_start(struct daemon *d);
/* Sends SIGKILL. The daemon is no longer wanted. */
void daemon_kill(struct daemon *d);
/* True if the daemon's last process has printed this text. */
bool daemon_has_logged(const struct daemon *d, const char *text);
/* Each cut needs one return. */
void machine_cut_power(struct machine *m);
void machine_return_power(struct machine *m);

/* ---- the operator's hands; the caller then tells the cluster ---- */

/* For the replicas and the metaservers that the operator wants. */
unsigned site_servers_needed(void);
/* True if there is room for a new server, after so many have gone. */
bool site_may_add_server(unsigned leaving);
/* Installs a server with so many disks, but one of each class at least, and starts its chunkserver.
 */
struct machine *site_add_server(unsigned drive_count);
/* Switches it off for ever. */
void site_drop_server(struct machine *server);
/* Mounts a disk in a free bay, makes its target, and has the chunkserver reload. It gets a class
 * that the server lacks, or else one by lot. */
struct drive *site_add_drive(struct machine *server);
/* Adds a disk of this class to a free bay. */
struct drive *site_add_drive_of(struct machine *server, uint8_t disk_class);
/* Installs a server with the disks of one that has gone, so that all parts find a place. */
void site_replace_server(const struct machine *gone);
/* Takes the disk out for ever. */
void site_drop_drive(struct drive *drive);
/* Writes the configuration of the server's metaserver, and the list of all on each host. */
void site_write_metaservers(void);
/* Frees what others take on all disks. */
void site_make_room(void);

/* ---- commands ---- */

struct outcome {
    int status; /* as process_status; PROCESS_SIGNALED + SIGKILL after the limit */
    char *text; /* all output; borrowed until the thread next waits */
};
/* Runs a program on the host, which must be on, for at most `limit_us`. The words are split at
 * spaces. A crash or a leak fails the seed. */
__attribute__((format(printf, 3, 4))) struct outcome run_on(struct host *h, uint64_t limit_us,
                                                            const char *format, ...);
/* Runs `cairn` on the operator's host, and returns its status. */
#define CAIRN(...) run_on(site.admin, 3 * MINUTE, "cairn " __VA_ARGS__).status

#endif
