//! Which of Samba's parameters and modules the import carries over, and without which of the others somebody would gain a right.

use super::config::{Parameters, Section, items};
use super::text::is_same_name;

/// Those that become keys of the catalog, and those that only tell Samba's programs where to look.
const CARRIED: &str = "path,comment,browseable,read only,guest ok,valid users,invalid users,read list,write list,admin users,force user,\
    force group,create mask,directory mask,force create mode,force directory mode,inherit acls,inherit permissions,follow symlinks,\
    hide unreadable,hide dot files,veto files,delete veto files,hosts allow,hosts deny,server smb encrypt,access based share enum,map archive,\
    vfs objects,acl_xattr:ignore system acls,fruit:metadata,fruit:resource,fruit:encoding,map to guest,server min protocol,copy,include,\
    passdb backend,private dir,state directory,config backend,registry shares,guest only,acl_xattr:security_acl_name,shadow:snapdir,\
    shadow:basedir,shadow:mountpoint,shadow:snapsharepath,shadow:snapdirseverywhere,shadow:format,shadow:localtime,shadow:sscanf,\
    recycle:repository,recycle:keeptree,recycle:versions,recycle:exclude,recycle:exclude_dir,ceph:filesystem,ceph_new:filesystem,\
    glusterfs:volume,fruit:veto_appledouble";
/// Modules whose metadata or behaviour the nodes have.
const CARRIED_MODULES: &str = "acl_xattr,streams_xattr,fruit,catia,fileid,full_audit,audit,extd_audit,recycle,shadow_copy2,snapper,\
    ceph_snapshots,ceph,ceph_new,glusterfs";
/// Modules that keep nobody from anything.
const HARMLESS_MODULES: &str = "shadow_copy,io_uring,aio_pthread,aio_fork,aio_ratelimit,btrfs,commit,\
    crossrename,default_quota,dirsort,readahead,time_audit,widelinks,prealloc,preopen,streams_depot,glusterfs_fuse,syncops,cacheprime,\
    linux_xfs_sgid,netatalk,offline,dfs_samba4,expand_msdfs,shell_snap";
/// Parameters that take rights away unless they have one of these values.
const LIMITING: [(&str, &[&str], &str); 14] = [
    ("available", &["yes"], "nobody can connect to it"),
    ("printable", &["no"], "it is a printer"),
    ("server addresses", &[""], "clients would reach it at every address of the nodes"),
    ("preexec close", &["no"], "a script decides who connects"),
    ("root preexec close", &["no"], "a script decides who connects"),
    ("dont descend", &[""], "users would see into those folders"),
    ("hide unwriteable files", &["no"], "users would see those files"),
    ("hide new files timeout", &["0", ""], "users would see new files at once"),
    ("inherit owner", &["no"], "users would own the files that they make"),
    ("nt acl support", &["yes"], "owners could change permissions"),
    ("msdfs proxy", &[""], "it only refers clients to another server"),
    ("root directory", &["", "/"], "its path is not a path of the host"),
    ("acl_xattr:default acl style", &["", "posix", "everyone"], "the mode would open files that have no list"),
    ("fruit:locking", &["", "none"], "clients would ignore Netatalk's locks"),
];
/// Where the settings of a node do the same.
const ADVICE: [(&str, &str); 13] = [
    ("shadow:snapprefix", "the nodes show the snapshots with any prefix"),
    ("acl_xattr:default acl style", "clients see the Unix permissions of a file that has no list"),
    ("usershare max shares", "the usershares of today are imported, and users can add no more"),
    ("fruit:time machine", "set the share's key time_machine"),
    ("fruit:time machine max size", "set the share's key size"),
    ("max disk size", "set the share's key size"),
    ("netbios name", "set smb.name in the nodes' configuration"),
    ("interfaces", "set smb.listen in the nodes' configuration"),
    ("server signing", "set smb.signing_required in the nodes' configuration"),
    ("realm", "run tenure domain join"),
    ("root preexec", "the nodes run no scripts; the key make_folders makes each user's folder"),
    ("wide links", "the nodes follow only links that stay in the share"),
    ("dfree command", "clients see the space that their quotas leave; the key size lowers it"),
];

fn has(list: &str, name: &str) -> bool {
    list.split(',').any(|known| is_same_name(known, name))
}

/// Says why a share has to be left out, if it has to.
pub(super) fn obstacle(share: Parameters<'_>) -> Option<String> {
    if let Some((name, _, why)) = LIMITING.iter().find(|(name, harmless, _)| !share.is(name, harmless)) {
        return Some(format!("{name} = {}: {why}", share.text(name)));
    }
    if let Some(name) = ["include", "config file"].into_iter().find(|name| share.text(name).contains('%')) {
        return Some(format!("{name} = {}: its settings depend on the client", share.text(name)));
    }
    if let Some((name, value)) = share.for_one_user("veto files") {
        return Some(format!("{name} = {value}: the key veto holds for all users, so this one would reach those files"));
    }
    let module =
        share.list("vfs objects").into_iter().find(|module| !has(CARRIED_MODULES, module) && !has(HARMLESS_MODULES, module))?;
    Some(format!("the module {module} may keep users from something, and the nodes do not have it"))
}

/// A line for each parameter and module of a section that is not carried over.
pub(super) fn not_carried(section: &Section) -> Vec<String> {
    let line = |(name, value): (&String, &String)| {
        let advice = ADVICE.iter().find(|(known, _)| known == name).map(|(_, advice)| format!(": {advice}"));
        format!("{name} = {value}{}", advice.unwrap_or_default())
    };
    let modules = section.get("vfs objects").into_iter().flat_map(|modules| items(modules));
    let modules = modules.filter(|module| has(HARMLESS_MODULES, module)).map(|module| format!("vfs objects = {module}"));
    section.iter().filter(|(name, _)| !has(CARRIED, name)).map(line).chain(modules).collect()
}
