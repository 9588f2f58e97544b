/* The names of classes and layouts. */
#include "common/base/layout.h"

#include <stdio.h>
#include <string.h>

#include "common/base/banned.h"

static const char *const names[CLASS_COUNT] = {
    [CLASS_DEFAULT] = "default", [CLASS_SSD] = "ssd", [CLASS_HDD] = "hdd", [CLASS_NVME] = "nvme"};

const char *disk_class_name(unsigned disk_class)
{
    return disk_class < CLASS_COUNT ? names[disk_class] : "?";
}

bool disk_class_parse(const char *text, uint8_t *ret_class)
{
    for (unsigned i = 0; i < CLASS_COUNT; i++)
        if (strcmp(text, names[i]) == 0) {
            *ret_class = (uint8_t)i;
            return true;
        }
    return false;
}

struct layout_text layout_request_text(struct layout_request request)
{
    struct layout_text t;
    const char *name = request.disks ? disk_class_name(request.disks - 1u) : "";
    if (request.copies == 0)
        (void)snprintf(t.text, sizeof t.text, "the class %s", name);
    else
        (void)snprintf(t.text, sizeof t.text, "%u %s%s%s", request.copies,
                       request.copies == 1 ? "replica" : "replicas", request.disks ? " on " : "",
                       name);
    return t;
}

struct layout_text layout_text(unsigned layout)
{
    uint8_t disk_class = layout_class(layout);
    if (layout_parity(layout) != 0) {
        struct layout_text t;
        (void)snprintf(t.text, sizeof t.text, "%u+%u%s%s", layout_needed(layout),
                       layout_parity(layout), disk_class ? " on " : "",
                       disk_class ? disk_class_name(disk_class) : "");
        return t;
    }
    return layout_request_text((struct layout_request){
        layout_copies(layout), (uint8_t)(disk_class == CLASS_DEFAULT ? 0 : 1 + disk_class)});
}

struct layout_text disk_class_suffix(unsigned disk_class)
{
    struct layout_text t = {""};
    if (disk_class != CLASS_DEFAULT)
        (void)snprintf(t.text, sizeof t.text, " of class %s", disk_class_name(disk_class));
    return t;
}
