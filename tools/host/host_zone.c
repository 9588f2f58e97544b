/* The zone and the rack of this machine; see host_zone.h. */
#include "tools/host/host_zone.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/dir.h"
#include "tools/cli/scratch.h"
#include "tools/host/host.h"

#include "common/base/banned.h"

static int take_name(const struct arguments *a, const char *option, char name[ZONE_NAME_SIZE])
{
    const char *text = option_text(a, option);
    if (text && !zone_is_name(text))
        return complain_text(
            EXIT_USAGE, "--%s: a name has 1 to %d letters, digits, dots, hyphens or underscores",
            option, ZONE_NAME_SIZE - 1);
    if (text)
        (void)snprintf(name, ZONE_NAME_SIZE, "%s", text);
    return EXIT_GOOD;
}

int zone_choose(const struct arguments *a, struct zone_choice *ret_choice)
{
    struct zone_choice *c = ret_choice;
    *c = (struct zone_choice){.is_named = option_given(a, "zone") || option_given(a, "rack")};
    zone_read(KEY_FILE_DEFAULT, c->zone);
    int code = take_name(a, "zone", c->zone);
    return code == EXIT_GOOD ? take_name(a, "rack", c->rack) : code;
}

bool zone_host_text(const struct zone_choice *c, const char *server, char ret_text[ZONE_HOST_SIZE])
{
    ret_text[0] = '\0';
    return (!c->zone[0] && !c->rack[0]) ||
           snprintf(ret_text, ZONE_HOST_SIZE, "%s%s%s/%s", c->zone, c->zone[0] ? "/" : "",
                    c->rack[0] ? c->rack : "default", server) < ZONE_HOST_SIZE;
}

void zone_check(const struct zone_choice *c, const char *server, bool is_configured)
{
    char host[ZONE_HOST_SIZE] = "";
    if (!zone_host_text(c, server, host))
        die(EXIT_USAGE,
            "the names of the zone, the rack and this machine are too long; "
            "together they may have %d characters",
            ZONE_HOST_SIZE - 3);
    if (c->is_named && is_configured && !host_has_domain(host))
        die(EXIT_REFUSED,
            "this server already has another zone or rack, or has none\n"
            "  to change that, set host = %s in the section [node] of " CLIENT_DIR_DEFAULT
            "/chunkserver.conf, restart cairn-chunkserver, and repeat this command",
            host);
}

int zone_store(const struct zone_choice *c)
{
    char text[ZONE_NAME_SIZE + 1], before[ZONE_NAME_SIZE] = "";
    struct err_text why = {""};
    if (!c->is_named || !c->zone[0])
        return EXIT_GOOD;
    zone_read(KEY_FILE_DEFAULT, before);
    if (strcmp(before, c->zone) != 0)
        command_note_change();
    (void)mkdir(CLIENT_DIR_DEFAULT, 0755);
    (void)snprintf(text, sizeof text, "%s\n", c->zone);
    int status = dir_put_file(CLIENT_DIR_DEFAULT "/zone", text, &why);
    return status ? complain_text((enum exit_code)exit_of(status), "%s", why.text) : EXIT_GOOD;
}

/* The middle of "zone/rack/host", or the start of "rack/host". Empty for the rack "default". */
static struct slice rack_of_host(struct slice host)
{
    struct slice zone = zone_of_host(host);
    const uint8_t *start = host.data + (zone.size > 0 ? zone.size + 1 : 0);
    size_t left = host.size - (size_t)(start - host.data);
    const uint8_t *end = left > 0 ? memchr(start, '/', left) : NULL;
    struct slice rack = slice_of(start, end ? (size_t)(end - start) : 0);
    return slice_equal(rack, slice_str("default")) ? slice_of(NULL, 0) : rack;
}

/* The name of a rack if all servers have one; else empty. */
static struct slice rack_if_all_have_one(const struct msg_status_r *s)
{
    struct rec_target_status t;
    struct slice rack = {0};
    for (struct slice at = s->targets.raw; rec_target_status_next(&at, &t);) {
        rack = rack_of_host(t.host);
        if (rack.size == 0)
            break;
    }
    return rack;
}

void zone_check_new(const struct zone_choice *c, const struct msg_status_r *s)
{
    struct rec_target_status t;
    struct slice rack = rack_if_all_have_one(s);
    for (struct slice at = s->targets.raw; !c->zone[0] && rec_target_status_next(&at, &t);) {
        struct slice zone = zone_of_host(t.host);
        if (zone.size > 0)
            die(EXIT_REFUSED,
                "refused: the cluster has zones, such as %.*s, so this server "
                "needs one, too\n  add: --zone NAME",
                (int)zone.size, (const char *)zone.data);
    }
    if (rack.size > 0 && !c->rack[0])
        die(EXIT_REFUSED,
            "refused: the other servers have racks, such as %.*s, so this server needs one, too\n"
            "  add: --rack NAME",
            (int)rack.size, (const char *)rack.data);
}
