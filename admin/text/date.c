/* Prints and parses points in time (date.h). Each take_ function consumes one part of the text at
 * *at and returns true, or leaves *at and its other results unchanged and returns false. */
#include "admin/text/date.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/conf.h"

#include "common/base/banned.h"

enum {
    SECOND_NS = 1000000000,
    MILLISECOND_NS = 1000000,
    YEAR_MIN = 1970,
    YEAR_MAX = 2261, /* the last whole year whose nanoseconds fit into 63 bits */
};

/* ---- printing ---- */

static struct tm local_calendar(int64_t time_ns)
{
    struct tm calendar = {0};
    (void)localtime_r(&(time_t){time_ns / SECOND_NS}, &calendar);
    return calendar;
}

static const char *append_offset(const struct tm *calendar, char text[TEXT_SIZE])
{
    size_t size = strlen(text);
    unsigned minutes = (unsigned)labs(calendar->tm_gmtoff) / 60;
    (void)snprintf(text + size, TEXT_SIZE - size, "%c%02u:%02u",
                   calendar->tm_gmtoff < 0 ? '-' : '+', minutes / 60, minutes % 60);
    return text;
}

const char *date_text(int64_t time_ns, char ret_text[TEXT_SIZE])
{
    struct tm calendar = local_calendar(time_ns);
    (void)strftime(ret_text, TEXT_SIZE, "%Y-%m-%d %H:%M:%S", &calendar);
    return append_offset(&calendar, ret_text);
}

const char *date_clock_text(int64_t time_ns, char ret_text[TEXT_SIZE])
{
    struct tm calendar = local_calendar(time_ns);
    size_t size = strftime(ret_text, TEXT_SIZE, "%H:%M:%S", &calendar);
    (void)snprintf(ret_text + size, TEXT_SIZE - size, ".%03d",
                   (int)(time_ns / MILLISECOND_NS % 1000));
    return append_offset(&calendar, ret_text);
}

const char *date_utc_text(int64_t time_ns, char ret_text[TEXT_SIZE])
{
    struct tm calendar = {0};
    (void)gmtime_r(&(time_t){time_ns / SECOND_NS}, &calendar);
    (void)strftime(ret_text, TEXT_SIZE, "%Y-%m-%dT%H:%M:%SZ", &calendar);
    return ret_text;
}

/* ---- parsing ---- */

static bool take_word(const char **at, const char *word)
{
    if (strncmp(*at, word, strlen(word)) != 0)
        return false;
    *at += strlen(word);
    return true;
}

/* A number of at most `digits` digits, from min to max. */
static bool take_number(const char **at, unsigned digits, int min, int max, int *ret_number)
{
    const char *p = *at;
    int number = 0;
    for (; digits > 0 && isdigit((unsigned char)*p); digits--)
        number = number * 10 + (*p++ - '0');
    if (p == *at || number < min || number > max)
        return false;
    *at = p;
    *ret_number = number;
    return true;
}

/* `calendar` is today when this is called. */
static bool take_day(const char **at, struct tm *calendar)
{
    if (take_word(at, "today"))
        return true;
    if (take_word(at, "yesterday")) {
        calendar->tm_mday--; /* mktime takes day 0 as the last day of the month before */
        return true;
    }

    const char *p = *at;
    int year, month, day;
    if (!take_number(&p, 4, YEAR_MIN, YEAR_MAX, &year) || !take_word(&p, "-") ||
        !take_number(&p, 2, 1, 12, &month) || !take_word(&p, "-") ||
        !take_number(&p, 2, 1, 31, &day))
        return false;
    struct tm typed = {.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
    (void)timegm(&typed);
    if (typed.tm_mday != day) /* February 30 has become a day in March */
        return false;
    *calendar = typed;
    *at = p;
    return true;
}

static bool take_time_of_day(const char **at, struct tm *calendar, int64_t *ret_fraction_ns)
{
    const char *p = *at;
    int hour, minute, second = 0;
    int64_t fraction_ns = 0;
    if (!take_number(&p, 2, 0, 23, &hour) || !take_word(&p, ":") ||
        !take_number(&p, 2, 0, 59, &minute))
        return false;
    bool has_seconds = take_word(&p, ":");
    if (has_seconds && !take_number(&p, 2, 0, 59, &second))
        return false;
    if (has_seconds && take_word(&p, "."))
        for (int64_t digit_ns = SECOND_NS / 10; isdigit((unsigned char)*p); digit_ns /= 10)
            fraction_ns += (*p++ - '0') * digit_ns;

    calendar->tm_hour = hour;
    calendar->tm_min = minute;
    calendar->tm_sec = second;
    *ret_fraction_ns = fraction_ns;
    *at = p;
    return true;
}

static bool take_zone(const char **at, int *ret_offset_s)
{
    const char *p = *at + strspn(*at, " ");
    int sign = *p == '-' ? -1 : 1, hours = 0, minutes = 0;
    if (take_word(&p, "+") || take_word(&p, "-")) {
        if (!take_number(&p, 2, 0, 23, &hours))
            return false;
        (void)take_word(&p, ":");
        (void)take_number(&p, 2, 0, 59, &minutes);
    } else if (!take_word(&p, "Z") && !take_word(&p, "UTC")) {
        return false;
    }
    *ret_offset_s = sign * (hours * 3600 + minutes * 60);
    *at = p;
    return true;
}

static bool parse_calendar(const char *at, int64_t now_ns, int64_t *ret_ns)
{
    struct tm calendar = local_calendar(now_ns);
    int64_t fraction_ns = 0;
    int offset_s = 0;
    calendar.tm_hour = calendar.tm_min = calendar.tm_sec = 0;

    bool has_day = take_day(&at, &calendar);
    if (has_day && (*at == ' ' || *at == 'T') && isdigit((unsigned char)at[1]))
        at++;
    bool has_time = take_time_of_day(&at, &calendar, &fraction_ns);
    bool has_zone = take_zone(&at, &offset_s);
    if (*at != '\0' || (!has_day && !has_time))
        return false;

    calendar.tm_isdst = -1; /* mktime finds out whether that day has summer time */
    int64_t seconds = has_zone ? timegm(&calendar) - offset_s : mktime(&calendar);
    *ret_ns = seconds * SECOND_NS + fraction_ns;
    return true;
}

static bool parse_age(const char *text, int64_t now_ns, int64_t *ret_ns)
{
    char duration[TEXT_SIZE];
    uint64_t age_ms = 0;
    size_t size = strlen(text), suffix = strlen(" ago");
    if (size > suffix && strcmp(text + size - suffix, " ago") == 0)
        size -= suffix;
    if (size >= sizeof duration)
        return false;
    (void)snprintf(duration, sizeof duration, "%.*s", (int)size, text);
    if (strcmp(text, "now") != 0 && conf_parse_time(duration, &age_ms, NULL) != 0)
        return false;
    bool is_before_1970 = age_ms > (uint64_t)now_ns / MILLISECOND_NS;
    *ret_ns = is_before_1970 ? 0 : now_ns - (int64_t)age_ms * MILLISECOND_NS;
    return true;
}

int date_parse(const char *text, int64_t now_ns, int64_t *ret_ns, struct err_text *why)
{
    if (parse_age(text, now_ns, ret_ns) || parse_calendar(text, now_ns, ret_ns))
        return 0;
    return err_set(ERR_CONFIG, why,
                   "'%.60s' is not a time (examples: 2h, 14:00, yesterday, 2027-01-05, "
                   "'2027-01-05 14:00')",
                   text);
}
