//! The purposes of a new share. Each stands for the keys that such a share usually needs.

use std::str::FromStr;

use super::key::{self, Key};
use super::{Refusal, quoted};

/// The intended use of a new share. The catalog stores only the resulting keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Office,
    Homes,
    TimeMachine,
    Linux,
    VirtualMachines,
}

impl Purpose {
    pub const ALL: [Purpose; 5] = [Purpose::Office, Purpose::Homes, Purpose::TimeMachine, Purpose::Linux, Purpose::VirtualMachines];

    /// The word on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Purpose::Office => "office",
            Purpose::Homes => "homes",
            Purpose::TimeMachine => "time-machine",
            Purpose::Linux => "linux",
            Purpose::VirtualMachines => "virtual-machines",
        }
    }

    pub fn label(self) -> &'static str {
        match self {
            Purpose::Office => "Office",
            Purpose::Homes => "Homes",
            Purpose::TimeMachine => "Time Machine",
            Purpose::Linux => "Linux",
            Purpose::VirtualMachines => "Virtual machines",
        }
    }

    pub fn help(self) -> &'static str {
        match self {
            Purpose::Office => "One folder for all. Deleted files stay in a recycle bin for 30 days.",
            Purpose::Homes => "Each user gets a private folder.",
            Purpose::TimeMachine => "Each user gets a private folder for the backups of a Mac.",
            Purpose::Linux => "Unix owners and modes count, and the folder belongs to the group's gid.",
            Purpose::VirtualMachines => "Each write is on disk before its answer, and handles are persistent.",
        }
    }

    /// True if each user gets a folder of their own.
    pub fn is_personal(self) -> bool {
        matches!(self, Purpose::Homes | Purpose::TimeMachine)
    }

    pub fn keys(self) -> Vec<(&'static Key, &'static str)> {
        match self {
            // Each save of Office deletes such temporary files, which would fill the bins.
            Purpose::Office => vec![(key::RECYCLE, "30d"), (key::RECYCLE_EXCEPT, "~$*,*.tmp")],
            Purpose::Homes => vec![(key::MAKE_FOLDERS, "true")],
            Purpose::TimeMachine => vec![(key::TIME_MACHINE, "true"), (key::MAKE_FOLDERS, "true")],
            Purpose::Linux => vec![(key::PERMISSIONS, "unix"), (key::CREATE_MASK, "0660"), (key::DIRECTORY_MASK, "0770")],
            Purpose::VirtualMachines => vec![(key::CONTINUOUSLY_AVAILABLE, "true")],
        }
    }
}

impl FromStr for Purpose {
    type Err = Refusal;

    /// Takes any case, and any separator between the words.
    fn from_str(text: &str) -> Result<Purpose, Refusal> {
        let letters = |text: &str| text.chars().filter(|character| character.is_alphanumeric()).collect::<String>().to_lowercase();
        Purpose::ALL.into_iter().find(|purpose| letters(purpose.name()) == letters(text)).ok_or_else(|| {
            Refusal::Invalid(format!("{} is no purpose: write {}", quoted(text), Purpose::ALL.map(Purpose::name).join(", ")))
        })
    }
}
