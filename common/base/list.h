/* Intrusive doubly linked list: a head and a node are the same struct. */
#ifndef CAIRN_BASE_LIST_H
#define CAIRN_BASE_LIST_H

#include <stddef.h>

struct list {
    struct list *next, *previous;
};

#define CONTAINER_OF(pointer, type, member) \
    ((type *)(void *)((char *)(pointer)-offsetof(type, member)))

static inline void list_init(struct list *head)
{
    head->next = head->previous = head;
}

static inline bool list_empty(const struct list *head)
{
    return head->next == head;
}

static inline void list_insert_before(struct list *at, struct list *node)
{
    node->previous = at->previous;
    node->next = at;
    // NOLINTNEXTLINE(clang-analyzer-core.NullDereference) an initialised list has neighbours
    at->previous->next = node;
    at->previous = node;
}

static inline void list_append(struct list *head, struct list *node)
{
    list_insert_before(head, node);
}

static inline void list_prepend(struct list *head, struct list *node)
{
    list_insert_before(head->next, node);
}

/* Leaves the node as an empty list of its own, so removing twice does no harm. */
static inline void list_remove(struct list *node)
{
    node->previous->next = node->next;
    node->next->previous = node->previous;
    list_init(node);
}

/* Moves all nodes of `from` to `to`, in order. `to` need not be initialised. */
static inline void list_take_all(struct list *to, struct list *from)
{
    list_insert_before(from->next, to); /* a second head of the same ring, */
    list_remove(from);                  /* and then the only one */
}

/* The body may remove the current node. */
#define LIST_EACH(node, head)                                                         \
    for (struct list *node = (head)->next, *node##_next = node->next; node != (head); \
         node = node##_next, node##_next = node->next)

/* The struct that has `node` at this offset; NULL if the node is the head. */
static inline void *list_item(const struct list *head, struct list *node, size_t offset)
{
    return node == head ? NULL : (char *)node - offset;
}
#define LIST_AFTER(type, item, head, member) \
    ((item) ? list_item(head, (item)->member.next, offsetof(type, member)) : NULL)

/* The same over the structs that are linked by their field `member`. */
#define LIST_EACH_OF(type, item, head, member)                                       \
    for (typeof(type) *item = list_item(head, (head)->next, offsetof(type, member)), \
                      *item##_next = LIST_AFTER(type, item, head, member);           \
         (item) != NULL; (item) = item##_next, item##_next = LIST_AFTER(type, item, head, member))

#endif
