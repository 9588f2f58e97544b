# skewed SECONDS WORDS...: a command of cairn, and all that it starts, with a wall clock that is so far ahead. Sourced after begin.
cat > "$work/clock.c" << 'C'
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = (int)syscall(SYS_clock_gettime, clock, now);
    now->tv_sec += clock == CLOCK_REALTIME ? atoi(getenv("SKEW_S")) : 0;
    return result;
}
C
check "a wrong clock is made" cc -shared -fPIC -o "$work/clock.so" "$work/clock.c"
skewed() { SKEW_S=$1 ASAN_OPTIONS="${ASAN_OPTIONS:+$ASAN_OPTIONS:}verify_asan_link_order=0" LD_PRELOAD="$work/clock.so" "$cairn" "${@:2}"; }
