/* The class of a new disk: the operator names it, and the kernel says what kind of disk it is. One
 * thread. The functions print, and return exit codes. */
#ifndef CAIRN_TOOLS_HOST_HOST_CLASS_H
#define CAIRN_TOOLS_HOST_HOST_CLASS_H

#include "common/wire/codec.h"
#include "tools/cli/command.h"

struct class_choice {
    bool is_named;      /* by --class, or by the disk that the new one replaces */
    uint8_t disk_class; /* CLASS_DEFAULT unless it is named */
};

#define OPTION_CLASS                                                  \
    {                                                                 \
        "class", 0, OPTION_VALUE, "CLASS",                            \
            "disk class (cannot be changed later): " DISK_CLASS_NAMES \
    }

/* Reads OPTION_CLASS. */
int class_choose(const struct arguments *a, struct class_choice *ret_choice);
/* For disks that are no targets yet. A class cannot be changed without a drain, so it refuses one
 * class for both hard disks and SSDs. It also refuses to go without a class if the cluster has one
 * for this kind of disk. */
int class_check_new(struct class_choice choice, const char *const *mount_points, unsigned count,
                    const struct msg_status_r *s);
/* Says what kind such a disk is, and which class it gets. */
void class_say_new(struct class_choice choice, const char *mount_point);
/* For a disk that is served now. EXIT_PARTIAL if it was a target already, in another class. */
int class_check_served(struct class_choice choice, const struct rec_target_status *t);
/* The class that fits the block device with this directory in /sys; CLASS_DEFAULT = not known. */
enum disk_class class_of_device(const char *directory);

#endif
