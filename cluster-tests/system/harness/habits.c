/* A FUSE view of a local folder with the bad habits of cluster file systems. Several views of one folder stand for the mounts of several nodes.
 *
 *     habits FOLDER MOUNT-POINT [no-xattrs | no-sync | no-chown | own-inodes | stale-once | late-journal | -oFUSE-OPTION]
 *
 * The kernel caches contents, attributes, names and missing names for a minute. There is no RENAME_NOREPLACE and no time of birth. flock succeeds without
 * reaching other views. Calls that change names are slow, and close waits for this program. Each fsync prints the path that it is for.
 *
 * The next close or fsync of a file fails with ENOSPC if the file has the attribute user.fail-close or user.fail-fsync. With stale-once, the first read of
 * a probe's ledger returns zeroes. With late-journal, the first mkdir of the change journal's folder fails with ENOENT. */

#define _GNU_SOURCE
#define FUSE_USE_VERSION 34
#include <dirent.h>
#include <errno.h>
#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/xattr.h>
#include <unistd.h>

enum { CACHED_SECONDS = 60, SLOW_MICROSECONDS_MAX = 8000, NODES_MAX = 16384 };
typedef struct fuse_file_info info;

/* The kernel's number for a file is an O_PATH descriptor of it. The root is descriptor 1, as FUSE wants. */
static struct { ino_t inode; uint64_t lookups; } nodes[NODES_MAX];
static bool no_xattrs, no_sync, no_chown, stale_once, late_journal;
static ino_t inode_offset;
static char buffer[1 << 20];

static const char *path(int node)
{
    static char text[32];
    sprintf(text, "/proc/self/fd/%d", node);
    return text;
}

static void dawdle(void) { usleep(rand() % SLOW_MICROSECONDS_MAX); }
static void done(fuse_req_t call, long result) { fuse_reply_err(call, result < 0 ? errno : 0); }

/* Answers with the error, if the result is one. */
static bool failed(fuse_req_t call, long result)
{
    if (result < 0) done(call, result);
    return result < 0;
}

/* Answers with ENOSPC if the file has this attribute, and removes it. */
static bool fails_once(fuse_req_t call, int node, const char *attribute)
{
    if (removexattr(path(node), attribute) < 0) return false;
    fuse_reply_err(call, ENOSPC);
    return true;
}

static struct stat facts(int node)
{
    struct stat found = {0};
    fstat(node, &found);
    found.st_ino += inode_offset;
    return found;
}

/* Takes over a descriptor. Without one the entry says that the name is missing. */
static struct fuse_entry_param entry_of(int node)
{
    struct fuse_entry_param entry = {.attr_timeout = CACHED_SECONDS, .entry_timeout = CACHED_SECONDS};
    if (node < 0) return entry;
    entry.attr = facts(node);
    for (int known = 0; known < NODES_MAX; known++) {
        if (nodes[known].lookups && nodes[known].inode == entry.attr.st_ino) close(node), node = known;
    }
    nodes[node].inode = entry.attr.st_ino;
    nodes[node].lookups++;
    entry.ino = node;
    return entry;
}

static void on_lookup(fuse_req_t call, fuse_ino_t folder, const char *name)
{
    int node = openat(folder, name, O_PATH | O_NOFOLLOW);
    if (errno != ENOENT && failed(call, node)) return;
    struct fuse_entry_param entry = entry_of(node);
    fuse_reply_entry(call, &entry);
}

static void on_forget(fuse_req_t call, fuse_ino_t node, uint64_t count)
{
    if ((nodes[node].lookups -= count) == 0) close(node);
    fuse_reply_none(call);
}

static void on_getattr(fuse_req_t call, fuse_ino_t node, info *file)
{
    struct stat found = facts(node);
    fuse_reply_attr(call, &found, CACHED_SECONDS);
}

static void on_setattr(fuse_req_t call, fuse_ino_t node, struct stat *to, int which, info *file)
{
    struct timespec stays = {.tv_nsec = UTIME_OMIT};
    struct timespec times[] = {which & FUSE_SET_ATTR_ATIME ? to->st_atim : stays, which & FUSE_SET_ATTR_MTIME ? to->st_mtim : stays};
    if (which & FUSE_SET_ATTR_UID && !no_chown && failed(call, chown(path(node), to->st_uid, -1))) return;
    if (which & FUSE_SET_ATTR_GID && !no_chown && failed(call, chown(path(node), -1, to->st_gid))) return;
    if (which & FUSE_SET_ATTR_MODE && failed(call, chmod(path(node), to->st_mode))) return;
    if (which & FUSE_SET_ATTR_SIZE && failed(call, truncate(path(node), to->st_size))) return;
    if (!failed(call, utimensat(AT_FDCWD, path(node), times, 0))) on_getattr(call, node, file);
}

static void on_create(fuse_req_t call, fuse_ino_t folder, const char *name, mode_t mode, info *file)
{
    dawdle();
    if (failed(call, file->fh = openat(folder, name, file->flags, mode))) return;
    struct fuse_entry_param entry = entry_of(open(path(file->fh), O_PATH));
    fuse_reply_create(call, &entry, file);
}

static void on_mkdir(fuse_req_t call, fuse_ino_t folder, const char *name, mode_t mode)
{
    dawdle();
    if (late_journal && !strcmp(name, "journal")) late_journal = false, fuse_reply_err(call, ENOENT);
    else if (!failed(call, mkdirat(folder, name, mode))) on_lookup(call, folder, name);
}

static void on_link(fuse_req_t call, fuse_ino_t node, fuse_ino_t folder, const char *name)
{
    if (!failed(call, linkat(AT_FDCWD, path(node), folder, name, AT_SYMLINK_FOLLOW))) on_lookup(call, folder, name);
}

static void on_rename(fuse_req_t call, fuse_ino_t from, const char *old, fuse_ino_t to, const char *new, unsigned flags)
{
    dawdle();
    errno = EINVAL;
    done(call, flags ? -1 : renameat(from, old, to, new));
}

static void on_unlink(fuse_req_t call, fuse_ino_t folder, const char *name) { dawdle(), done(call, unlinkat(folder, name, 0)); }
static void on_rmdir(fuse_req_t call, fuse_ino_t folder, const char *name) { dawdle(), done(call, unlinkat(folder, name, AT_REMOVEDIR)); }
static void on_flush(fuse_req_t call, fuse_ino_t node, info *file) { if (!fails_once(call, node, "user.fail-close")) done(call, 0); }
static void on_release(fuse_req_t call, fuse_ino_t node, info *file) { done(call, close(file->fh)); }

static void on_readlink(fuse_req_t call, fuse_ino_t node)
{
    ssize_t count = readlinkat(node, "", buffer, sizeof buffer - 1);
    if (!failed(call, count)) buffer[count] = 0, fuse_reply_readlink(call, buffer);
}

static void on_open(fuse_req_t call, fuse_ino_t node, info *file)
{
    file->keep_cache = true;
    if (!failed(call, file->fh = open(path(node), file->flags & ~O_NOFOLLOW))) fuse_reply_open(call, file);
}

static void on_read(fuse_req_t call, fuse_ino_t node, size_t size, off_t at, info *file)
{
    bool stale = stale_once && strstr(realpath(path(node), buffer) ?: "", "/ledger");
    ssize_t count = pread(file->fh, buffer, size, at);
    if (stale && count > 0) memset(buffer, 0, count), stale_once = false;
    if (!failed(call, count)) fuse_reply_buf(call, buffer, count);
}

static void on_write(fuse_req_t call, fuse_ino_t node, const char *bytes, size_t size, off_t at, info *file)
{
    ssize_t count = pwrite(file->fh, bytes, size, at);
    if (!failed(call, count)) fuse_reply_write(call, count);
}

static void on_fsync(fuse_req_t call, fuse_ino_t node, int only_data, info *file)
{
    fprintf(stderr, "fsync %s\n", realpath(path(node), buffer) ?: "");
    if (no_sync) fuse_reply_err(call, EINVAL);
    else if (!fails_once(call, node, "user.fail-fsync")) done(call, fsync(file->fh));
}

static void on_readdir(fuse_req_t call, fuse_ino_t node, size_t size, off_t at, info *file)
{
    DIR *folder = opendir(path(node));
    if (failed(call, folder ? 0 : -1)) return;
    size_t used = 0;
    seekdir(folder, at);
    for (struct dirent *entry; (entry = readdir(folder));) {
        struct stat kind = {.st_ino = entry->d_ino + inode_offset, .st_mode = DTTOIF(entry->d_type)};
        size_t needed = fuse_add_direntry(call, buffer + used, size - used, entry->d_name, &kind, entry->d_off);
        if (needed > size - used) break;
        used += needed;
    }
    closedir(folder);
    fuse_reply_buf(call, buffer, used);
}

static void on_statfs(fuse_req_t call, fuse_ino_t node)
{
    struct statvfs sizes;
    if (!failed(call, fstatvfs(node, &sizes))) fuse_reply_statfs(call, &sizes);
}

static void on_getxattr(fuse_req_t call, fuse_ino_t node, const char *name, size_t size)
{
    ssize_t count = getxattr(path(node), name, buffer, size);
    if (!failed(call, count)) size ? fuse_reply_buf(call, buffer, count) : fuse_reply_xattr(call, count);
}

static void on_setxattr(fuse_req_t call, fuse_ino_t node, const char *name, const char *value, size_t size, int flags)
{
    done(call, setxattr(path(node), name, value, size, flags));
}

static void on_removexattr(fuse_req_t call, fuse_ino_t node, const char *name) { done(call, removexattr(path(node), name)); }
static void on_init(void *unused, struct fuse_conn_info *connection) { connection->want &= ~FUSE_CAP_AUTO_INVAL_DATA; }

int main(int count, char **arguments)
{
    if (count < 3 || dup2(open(arguments[1], O_PATH), FUSE_ROOT_ID) < 0) {
        fprintf(stderr, "usage: habits FOLDER MOUNT-POINT [no-xattrs | no-sync | no-chown | own-inodes | stale-once | late-journal | -oFUSE-OPTION]\n");
        return 2;
    }
    no_xattrs = count > 3 && !strcmp(arguments[3], "no-xattrs");
    no_sync = count > 3 && !strcmp(arguments[3], "no-sync");
    no_chown = count > 3 && !strcmp(arguments[3], "no-chown");
    stale_once = count > 3 && !strcmp(arguments[3], "stale-once");
    late_journal = count > 3 && !strcmp(arguments[3], "late-journal");
    char *options[] = {arguments[0], count > 3 && arguments[3][0] == '-' ? arguments[3] : NULL, NULL};
    inode_offset = count > 3 && !strcmp(arguments[3], "own-inodes") ? (ino_t)1 << 40 : 0;
    setrlimit(RLIMIT_NOFILE, &(struct rlimit){NODES_MAX, NODES_MAX});
    srand(getpid());
    struct fuse_lowlevel_ops calls = {
        .init = on_init, .lookup = on_lookup, .forget = on_forget, .getattr = on_getattr, .setattr = on_setattr, .statfs = on_statfs,
        .create = on_create, .mkdir = on_mkdir, .link = on_link, .rename = on_rename, .unlink = on_unlink, .rmdir = on_rmdir,
        .open = on_open, .read = on_read, .write = on_write, .fsync = on_fsync, .flush = on_flush, .release = on_release,
        .opendir = on_open, .readdir = on_readdir, .fsyncdir = on_fsync, .releasedir = on_release, .readlink = on_readlink,
    };
    if (!no_xattrs) calls.getxattr = on_getxattr, calls.setxattr = on_setxattr, calls.removexattr = on_removexattr;
    struct fuse_session *session = fuse_session_new(&(struct fuse_args)FUSE_ARGS_INIT(options[1] ? 2 : 1, options), &calls, sizeof calls, NULL);
    return !session || fuse_session_mount(session, arguments[2]) || fuse_session_loop(session);
}
