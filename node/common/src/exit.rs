//! How a command ends: the codes that scripts rely on.

use std::process::ExitCode;

use tenure_sdk::AdminError;

/// Why a command was not carried out, by the code that the process ends with. The text is one or two sentences for a person.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The cluster said no, a check failed, or the node cannot go on.
    #[error("{0}")]
    Refused(String),
    /// What was asked cannot be read: flags, environment or configuration.
    #[error("{0}")]
    Usage(String),
    /// No answer in time.
    #[error("{0}")]
    Unavailable(String),
}

impl Failure {
    /// 1 refused or failed, 2 usage, 3 unavailable; 0 is success.
    pub fn code(&self) -> ExitCode {
        ExitCode::from(match self {
            Failure::Refused(_) => 1,
            Failure::Usage(_) => 2,
            Failure::Unavailable(_) => 3,
        })
    }
}

impl Failure {
    /// The same, with more to read.
    #[must_use]
    pub fn with(self, more: &str) -> Failure {
        match self {
            Failure::Refused(why) => Failure::Refused(why + more),
            Failure::Usage(why) => Failure::Usage(why + more),
            Failure::Unavailable(why) => Failure::Unavailable(why + more),
        }
    }

    pub fn of_older_node() -> Failure {
        Failure::Refused(
            "the node runs an older version, which lacks this command: tenure upgrade check shows the versions".to_owned(),
        )
    }

    /// Fails if nodes have not done their part of a command. Each problem names one node.
    pub fn if_incomplete(problems: impl AsRef<[String]>) -> Result<(), Failure> {
        if problems.as_ref().is_empty() { Ok(()) } else { Err(Failure::Unavailable(problems.as_ref().join("; "))) }
    }

    /// A question was not answered. Unlike a change, it leaves nothing behind that the operator would have to look for.
    pub fn unanswered(error: AdminError) -> Failure {
        match error {
            AdminError::Unknown(why) => Failure::Unavailable(format!("no answer in time: {why}")),
            AdminError::Unavailable(_) | AdminError::Refused(_) | AdminError::Invalid(_) => Failure::from(error),
        }
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Failure {
        match error {
            // The role admin may run every command, but a node refuses calls that it does not know.
            AdminError::Refused(why) if why.contains("says admin, who may not call") => Failure::of_older_node(),
            AdminError::Refused(why) => Failure::Refused(why),
            AdminError::Invalid(why) => Failure::Usage(why),
            AdminError::Unavailable(_) | AdminError::Unknown(_) => Failure::Unavailable(error.to_string()),
        }
    }
}
