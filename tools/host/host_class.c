/* Chooses and checks the class of a new disk (host_class.h). The *kind* of a disk is what the
 * kernel says that it is, expressed as the class that would fit; CLASS_DEFAULT means unknown. */
#include "tools/host/host_class.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "tools/host/host_enter.h"

#include "common/base/banned.h"

static const char *const kinds[CLASS_COUNT] = {
    [CLASS_SSD] = "an SSD", [CLASS_HDD] = "a hard disk", [CLASS_NVME] = "an NVMe SSD"};

int class_choose(const struct arguments *a, struct class_choice *ret_choice)
{
    const char *text = option_text(a, "class");
    *ret_choice = (struct class_choice){.is_named = text != NULL};
    if (text && !disk_class_parse(text, &ret_choice->disk_class))
        return complain_text(EXIT_USAGE, "%s is not a disk class; use " DISK_CLASS_NAMES, text);
    return EXIT_GOOD;
}

enum disk_class class_of_device(const char *directory)
{
    char path[PATH_MAX], rotates = 0;
    for (unsigned up = 0; rotates == 0 && up < 2; up++) { /* a partition has no queue */
        (void)snprintf(path, sizeof path, "%s/%squeue/rotational", directory, up ? "../" : "");
        int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd >= 0 && read(fd, &rotates, 1) != 1)
            rotates = 0;
        if (fd >= 0)
            (void)close(fd);
    }
    if (rotates != '0')
        return rotates == '1' ? CLASS_HDD : CLASS_DEFAULT;
    bool is_nvme = realpath(directory, path) && strncmp(strrchr(path, '/'), "/nvme", 5) == 0;
    return is_nvme ? CLASS_NVME : CLASS_SSD;
}

static enum disk_class kind_at(const char *mount_point)
{
    char directory[64];
    struct stat st;
    if (stat(mount_point, &st) != 0)
        return CLASS_DEFAULT;
    (void)snprintf(directory, sizeof directory, "/sys/dev/block/%u:%u", major(st.st_dev),
                   minor(st.st_dev));
    return class_of_device(directory);
}

static bool has_class(const struct msg_status_r *s, unsigned disk_class)
{
    struct rec_class_room c;
    for (struct slice at = s->classes.raw; rec_class_room_next(&at, &c);)
        if (layout_class(c.layout) == disk_class)
            return true;
    return false;
}

/* Refuses a disk without --class if the cluster has a class for its kind. An NVMe disk also fits
 * the class ssd. */
static int check_one(struct class_choice choice, const char *mount_point,
                     const struct msg_status_r *s)
{
    enum disk_class kind = kind_at(mount_point);
    enum disk_class fitting = kind == CLASS_NVME && !has_class(s, kind) ? CLASS_SSD : kind;
    if (kind == CLASS_DEFAULT || choice.is_named || !has_class(s, fitting))
        return EXIT_GOOD;
    return complain_text(EXIT_REFUSED,
                         "refused: %s is %s, and the cluster has the disk class %s\n"
                         "  add --class %s, or add --class default to mix it with the other disks",
                         mount_point, kinds[kind], disk_class_name(fitting),
                         disk_class_name(fitting));
}

/* Refuses a mix of hard disks and SSDs. */
static int check_alike(const char *const *mount_points, unsigned count)
{
    const char *hard = NULL, *solid = NULL;
    for (unsigned i = 0; i < count; i++) {
        enum disk_class kind = kind_at(mount_points[i]);
        if (kind != CLASS_DEFAULT)
            *(kind == CLASS_HDD ? &hard : &solid) = mount_points[i];
    }
    if (!hard || !solid)
        return EXIT_GOOD;
    return complain_text(
        EXIT_REFUSED,
        "refused: %s is a hard disk and %s is an SSD, but --class applies to every --disk\n"
        "  specify one type now, and add the other later: sudo cairn disk add DIRECTORY --class "
        "CLASS\n"
        "  or mix them: --class default",
        hard, solid);
}

void class_say_new(struct class_choice choice, const char *mount_point)
{
    enum disk_class kind = kind_at(mount_point);
    if (kind == CLASS_DEFAULT)
        return;
    if (choice.is_named)
        enter_say("class", "%s   %s is %s", disk_class_name(choice.disk_class), mount_point,
                  kinds[kind]);
    else
        enter_say("class", "default   %s is %s; only disks of another type need --class",
                  mount_point, kinds[kind]);
}

int class_check_new(struct class_choice choice, const char *const *mount_points, unsigned count,
                    const struct msg_status_r *s)
{
    bool is_special = choice.disk_class != CLASS_DEFAULT;
    /* A mix is allowed with --class default, and without --class in a cluster that has no
     * classes. */
    int code = is_special || (!choice.is_named && s->classes.count > 0)
                   ? check_alike(mount_points, count)
                   : EXIT_GOOD;
    for (unsigned i = 0; code == EXIT_GOOD && i < count; i++)
        code = check_one(choice, mount_points[i], s);
    return code;
}

int class_check_served(struct class_choice choice, const struct rec_target_status *t)
{
    if (!choice.is_named || t->disk_class == choice.disk_class)
        return EXIT_GOOD;
    return complain_text(
        EXIT_PARTIAL,
        "%.*s keeps the class %s, which was set when the disk was added\n"
        "  to change the class, drain and remove the disk, erase it, and add it again",
        (int)t->name.size, (const char *)t->name.data, disk_class_name(t->disk_class));
}
