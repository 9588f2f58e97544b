/* Threads and their locks. Each lock keeps its state in the bytes of its POSIX type, and is valid
 * when they are zero. */
#include "tests/world/libc/sys.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/resource.h>

struct lock {
    struct list waiters;
    const struct thread *writer;
    uint32_t readers, waiting_writers;
};

struct semaphore {
    struct list waiters;
    unsigned count;
};

static_assert(sizeof(struct lock) <= sizeof(pthread_mutex_t), "it fits");
static_assert(sizeof(struct semaphore) <= sizeof(sem_t), "it fits");

/* ---- threads ---- */

/* Only a limit of no threads has an effect. */
SYS(setrlimit);
int sys_setrlimit(__rlimit_resource_t resource, const struct rlimit *limit)
{
    if (resource == RLIMIT_NPROC)
        process_limit_threads(sys_process(), limit->rlim_cur == 0);
    return 0;
}

SYS(pthread_create);
int sys_pthread_create(pthread_t *ret_thread, const pthread_attr_t *attributes, void *(*fn)(void *),
                       void *arg)
{
    CHECK(!attributes);
    if (sys_process()->has_thread_limit)
        return EAGAIN;
    *ret_thread = (pthread_t)thread_create(sys_process(), fn, arg);
    return 0;
}

SYS(pthread_join);
int sys_pthread_join(pthread_t thread, void **ret_result)
{
    struct thread *t = (struct thread *)thread;
    while (t->fiber)
        (void)world_wait(&t->joiners, NEVER);
    if (ret_result)
        *ret_result = t->result;
    thread_destroy(t);
    return 0;
}

SYS(pthread_detach);
int sys_pthread_detach(pthread_t thread)
{
    struct thread *t = (struct thread *)thread;
    t->is_detached = true;
    if (!t->fiber)
        thread_destroy(t);
    return 0;
}

pthread_t sys_pthread_self(void);
pthread_t sys_pthread_self(void)
{
    return (pthread_t)thread_self;
}

SYS(gettid);
pid_t sys_gettid(void)
{
    return (pid_t)thread_self->id;
}

/* ---- mutexes, and locks for readers and writers; a waiting writer keeps new readers out ---- */

static int lock_for_writing(struct lock *l)
{
    if (l->writer == thread_self)
        world_fail("a thread waits for its own lock");
    l->waiting_writers++;
    while (l->writer || l->readers > 0)
        (void)world_wait(&l->waiters, NEVER);
    l->waiting_writers--;
    l->writer = thread_self;
    return 0;
}

static int unlock(struct lock *l)
{
    CHECK(l->writer || l->readers > 0);
    if (l->writer)
        l->writer = NULL;
    else
        l->readers--;
    if (l->readers == 0)
        world_wake_all(&l->waiters);
    return 0;
}

SYS(pthread_mutex_init);
int sys_pthread_mutex_init(pthread_mutex_t *mutex, const pthread_mutexattr_t *attributes)
{
    (void)attributes;
    memset(mutex, 0, sizeof *mutex);
    return 0;
}

SYS(pthread_mutex_lock);
int sys_pthread_mutex_lock(pthread_mutex_t *mutex)
{
    return lock_for_writing((struct lock *)mutex);
}

SYS(pthread_mutex_unlock);
int sys_pthread_mutex_unlock(pthread_mutex_t *mutex)
{
    return unlock((struct lock *)mutex);
}

SYS(pthread_rwlock_wrlock);
int sys_pthread_rwlock_wrlock(pthread_rwlock_t *lock)
{
    return lock_for_writing((struct lock *)lock);
}

SYS(pthread_rwlock_tryrdlock);
int sys_pthread_rwlock_tryrdlock(pthread_rwlock_t *lock)
{
    struct lock *l = (struct lock *)lock;
    if (l->writer || l->waiting_writers > 0)
        return EBUSY;
    l->readers++;
    return 0;
}

SYS(pthread_rwlock_rdlock);
int sys_pthread_rwlock_rdlock(pthread_rwlock_t *lock)
{
    while (sys_pthread_rwlock_tryrdlock(lock) != 0)
        (void)world_wait(&((struct lock *)lock)->waiters, NEVER);
    return 0;
}

SYS(pthread_rwlock_unlock);
int sys_pthread_rwlock_unlock(pthread_rwlock_t *lock)
{
    return unlock((struct lock *)lock);
}

SYS_DOES_NOTHING(pthread_mutex_destroy)
SYS_DOES_NOTHING(pthread_rwlock_destroy)
SYS_DOES_NOTHING(pthread_mutexattr_init)
SYS_DOES_NOTHING(pthread_mutexattr_destroy)
SYS_DOES_NOTHING(pthread_mutexattr_setpshared)
SYS_DOES_NOTHING(pthread_mutexattr_setrobust)

/* ---- conditions ---- */

SYS(pthread_cond_init);
int sys_pthread_cond_init(pthread_cond_t *condition, const pthread_condattr_t *attributes)
{
    (void)attributes;
    memset(condition, 0, sizeof *condition);
    return 0;
}

SYS(pthread_cond_wait);
int sys_pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex)
{
    (void)sys_pthread_mutex_unlock(mutex);
    (void)world_wait((struct list *)(void *)condition, NEVER);
    return sys_pthread_mutex_lock(mutex);
}

SYS(pthread_cond_signal);
int sys_pthread_cond_signal(pthread_cond_t *condition)
{
    world_wake_one((struct list *)(void *)condition);
    return 0;
}

SYS(pthread_cond_broadcast);
int sys_pthread_cond_broadcast(pthread_cond_t *condition)
{
    world_wake_all((struct list *)(void *)condition);
    return 0;
}

SYS_DOES_NOTHING(pthread_cond_destroy)

/* ---- semaphores ---- */

SYS(sem_init);
int sys_sem_init(sem_t *semaphore, int is_shared, unsigned count)
{
    (void)is_shared;
    *(struct semaphore *)semaphore = (struct semaphore){.count = count};
    return 0;
}

SYS(sem_post);
int sys_sem_post(sem_t *semaphore)
{
    struct semaphore *s = (struct semaphore *)semaphore;
    s->count++;
    world_wake_one(&s->waiters);
    return 0;
}

SYS(sem_clockwait);
int sys_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until)
{
    struct semaphore *s = (struct semaphore *)semaphore;
    CHECK(clock == CLOCK_MONOTONIC);
    uint64_t until_us = sys_process()->host->boot_us + (uint64_t)until->tv_sec * SECOND +
                        (uint64_t)until->tv_nsec / 1000 - SYS_BOOT_US -
                        sys_process()->host->skipped_us;
    while (s->count == 0)
        if (!world_wait(&s->waiters, until_us))
            return sys_status(-ETIMEDOUT);
    s->count--;
    return 0;
}
