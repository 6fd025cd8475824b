/* Times one kind of file operation as a client of SMB: Samba's libsmbclient, with one request in flight.
 *
 *     files smb://HOST:PORT/SHARE/FOLDER OPERATION COUNT NUMBER
 *
 * Makes what the operation needs, says "ready", and waits for a line. Then carries the operation out COUNT times, and says the median time of one and the
 * time of all in microseconds. At the next line it deletes what it has made. NUMBER tells clients apart that run at once. */

#include <fcntl.h>
#include <libsmbclient.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { SMALL = 4096, LARGE = 65536, PARTS = 64 };

static const char *folder, *operation, *number;
static char data[LARGE];

static double now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * 1e6 + time.tv_nsec / 1e3;
}

static int by_value(const void *one, const void *other)
{
    double a = *(const double *)one, b = *(const double *)other;
    return (a > b) - (a < b);
}

static int checked(const char *what, long result)
{
    if (result < 0) {
        fprintf(stderr, "%s: ", operation);
        perror(what);
        exit(1);
    }
    return (int)result;
}

/* Nobody logs on: the share is open to everybody. */
static void nobody(const char *server, const char *share, char *group, int group_size, char *user, int user_size, char *password,
                   int password_size)
{
    (void)server, (void)share, (void)group, (void)group_size;
    if (user_size > 0) *user = 0;
    if (password_size > 0) *password = 0;
}

/* The same folder through a second node, for the operations that use two. */
static const char *second_folder;

static void change_node(void)
{
    const char *first = folder;
    folder = second_folder, second_folder = first;
}

static const char *path(const char *kind, int index)
{
    static char paths[2][1024];
    static int last;
    last = !last;
    snprintf(paths[last], sizeof paths[last], "%s/%s-%s-%d", folder, kind, number, index);
    return paths[last];
}

static bool is(const char *name) { return strcmp(operation, name) == 0; }

static void put(const char *name)
{
    int file = checked("open", smbc_open(name, O_WRONLY | O_CREAT | O_TRUNC, 0644));
    checked("write", smbc_write(file, data, SMALL));
    checked("close", smbc_close(file));
}

static void get(const char *name)
{
    int file = checked("open", smbc_open(name, O_RDONLY, 0));
    checked("read", smbc_read(file, data, SMALL));
    checked("close", smbc_close(file));
}

/* The time of an open through one node, in a new folder that the other node has just used. */
static double take_over(int index)
{
    char name[1100];
    checked("mkdir", smbc_mkdir(path("d", index), 0755));
    snprintf(name, sizeof name, "%s/f", path("d", index));
    put(name);
    change_node();
    snprintf(name, sizeof name, "%s/f", path("d", index));
    double before = now();
    int file = checked("open", smbc_open(name, O_RDONLY, 0));
    double took = now() - before;
    checked("close", smbc_close(file));
    checked("unlink", smbc_unlink(name));
    change_node();
    checked("rmdir", smbc_rmdir(path("d", index)));
    return took;
}

/* Once, of the file that is open for it, if one is. */
static void carry_out(int file, int index)
{
    struct stat facts;
    size_t size = strstr(operation, "64") ? LARGE : SMALL;
    if (strncmp(operation, "write", 5) == 0 || strncmp(operation, "read", 4) == 0) {
        checked("seek", smbc_lseek(file, index % PARTS * size, SEEK_SET));
        checked(operation, *operation == 'w' ? smbc_write(file, data, size) : smbc_read(file, data, size));
    } else if (is("stat")) {
        checked("stat", smbc_stat(path("f", index), &facts));
    } else if (is("create")) {
        put(path("f", index));
    } else if (is("open")) {
        get(path("f", index));
    } else if (is("rename")) {
        checked("rename", smbc_rename(path("f", index), path("g", index)));
    } else if (is("unlink")) {
        checked("unlink", smbc_unlink(path("f", index)));
    } else if (is("mkdir")) {
        checked("mkdir", smbc_mkdir(path("d", index), 0755));
    } else if (is("list")) {
        int listing = checked("opendir", smbc_opendir(folder));
        while (smbc_readdir(listing)) {}
        checked("closedir", smbc_closedir(listing));
    } else if (is("rewrite")) {
        change_node();
        put(path("f", 0));
    } else if (is("small") || is("turns")) {
        put(path("f", index));
        if (is("turns")) change_node();
        get(path("f", index));
        checked("unlink", smbc_unlink(path("f", index)));
    } else {
        fprintf(stderr, "no such operation: %s\n", operation);
        exit(2);
    }
}

int main(int count_of_arguments, char **arguments)
{
    if (count_of_arguments != 5 && count_of_arguments != 6) {
        fprintf(stderr, "usage: files smb://HOST:PORT/SHARE/FOLDER OPERATION COUNT NUMBER [smb://SECOND-HOST:PORT/SHARE/FOLDER]\n");
        return 2;
    }
    folder = arguments[1], operation = arguments[2], number = arguments[4];
    second_folder = count_of_arguments == 6 ? arguments[5] : folder;
    int count = atoi(arguments[3]);
    double *times = calloc(count > 0 ? count : 1, sizeof *times);
    SMBCCTX *context = smbc_new_context();
    smbc_setFunctionAuthData(context, nobody);
    smbc_setOptionUseCCache(context, 0);
    if (!times || !smbc_init_context(context)) return 1;
    smbc_set_context(context);
    smbc_setOptionProtocols(context, "SMB3", "SMB3");
    memset(data, 'x', sizeof data);

    int file = -1;
    if (strncmp(operation, "write", 5) == 0 || strncmp(operation, "read", 4) == 0 || is("hold")) {
        /* Clients that differ in number only after a dash share one file. */
        char name[1024];
        snprintf(name, sizeof name, "%s/data-%.*s", folder, (int)strcspn(number, "-"), number);
        file = checked("open", smbc_open(name, O_RDWR | O_CREAT, 0644));
        for (int part = 0; part < PARTS; part++) checked("write", smbc_write(file, data, LARGE));
    } else if (is("stat") || is("open") || is("rename") || is("unlink")) {
        for (int index = 0; index < count; index++) put(path("f", index));
    } else {
        /* So that it is connected. */
        smbc_unlink(path("none", 0));
    }
    puts("ready");
    fflush(stdout);
    if (getchar() == EOF) return 1;

    double begun = now();
    for (int index = 0; index < count && !is("hold"); index++) {
        if (is("takeover")) {
            times[index] = take_over(index);
            continue;
        }
        double before = now();
        carry_out(file, index);
        times[index] = now() - before;
    }
    double all = now() - begun;
    qsort(times, count, sizeof *times, by_value);
    printf("%.1f %.1f\n", times[count / 2], all);
    fflush(stdout);
    while (getchar() == '\r') {}
    if (file >= 0) checked("close", smbc_close(file));

    /* What was made goes again, so that the next finds the folder as it was. */
    for (int index = 0; index < count; index++) {
        if (is("stat") || is("open") || is("create")) smbc_unlink(path("f", index));
        if (is("rename")) smbc_unlink(path("g", index));
        if (is("mkdir")) smbc_rmdir(path("d", index));
    }
    return 0;
}
