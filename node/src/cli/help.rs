//! The first page of help, which lists the commands by task. clap has headings only for options.

use clap::Command;

/// Each task, and its commands. Those of a working day come first.
const TASKS: [(&str, &[&str]); 8] = [
    ("Every day", &["status", "share", "user", "group", "file", "audit", "session", "doctor"]),
    ("Set up a cluster", &["init", "token", "join", "serve", "address", "domain", "idmap", "web"]),
    ("Change many settings, or move from another server", &["export", "apply", "change", "import", "convert"]),
    ("Watch the cluster", &["top", "watch", "bundle", "state"]),
    ("Look into locks and caching", &["lock", "lease", "break", "client"]),
    ("Maintain the nodes", &["node", "member", "leader", "server", "upgrade", "fence", "cert", "snapshot", "backup", "restore"]),
    ("Try it on this machine", &["demo", "chaos"]),
    ("About this program", &["version", "completions", "man"]),
];

/// Gives the program's command its page of help.
pub(super) fn by_task(command: Command) -> Command {
    let (heading, literal) = (*command.get_styles().get_header(), *command.get_styles().get_literal());
    let line = |name: &&str| Some(format!("  {literal}{name:<12}{literal:#} {}\n", command.find_subcommand(name)?.get_about()?));
    let group = |(task, names): (&str, &[&str])| {
        format!("{heading}{task}:{heading:#}\n{}", names.iter().filter_map(line).collect::<String>())
    };
    let groups = TASKS.map(group).join("\n");
    command.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n\n{groups}\n{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    ))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn each_command_belongs_to_one_task() {
        let command = crate::cli::Cli::command();
        let mut shown: Vec<&str> =
            command.get_subcommands().filter(|one| !one.is_hide_set()).map(super::Command::get_name).collect();
        let mut listed = super::TASKS.map(|(_, names)| names).concat();
        shown.sort_unstable();
        listed.sort_unstable();
        assert_eq!(shown, listed);
    }
}
