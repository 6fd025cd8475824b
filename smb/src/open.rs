//! What a client has open (MS-SMB2 3.3.1.10): an open of the file service, and what SMB keeps beside it.

mod sequence;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use lease::Generation;
use parking_lot::Mutex;
use sequence::ChannelSequence;
pub(crate) use sequence::Outstanding;

use crate::wire::create::CreateOptions;

/// The options that FileModeInformation shows (MS-FSCC 2.4.31).
const MODE: u32 = 0x0000_103E;

/// An open of a file or a directory.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) file: Arc<smb_service::Open>,
    /// The tree connect that it was opened on.
    pub(crate) tree: u32,
    /// The break of its oplock that was sent last, to be named by its acknowledgement.
    pub(crate) last_break: Mutex<Option<SentBreak>>,
    /// Open.Mode (MS-FSA 2.1.1.6): what of the options can be changed afterwards.
    mode: AtomicU32,
    /// Which channel it is used through.
    channel: Arc<ChannelSequence>,
}

/// A break of an oplock that was sent to the client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SentBreak {
    pub(crate) generation: Generation,
    /// Whether it has to be acknowledged: one from level II has not.
    pub(crate) ack_required: bool,
}

impl Open {
    /// `sequence` is the channel sequence of the CREATE.
    pub(crate) fn new(file: Arc<smb_service::Open>, tree: u32, sequence: u16) -> Open {
        let (mode, channel) = (AtomicU32::new(file.options.bits() & MODE), Arc::<ChannelSequence>::default());
        channel.begin(sequence);
        Open { file, tree, last_break: Mutex::default(), mode, channel }
    }

    /// The service's open. Without other references to it, its close also waits for the host's descriptor.
    pub(crate) fn into_file(self: Arc<Self>) -> Arc<smb_service::Open> {
        Arc::clone(&self.file)
    }

    /// How it is used, as far as the client may say so afterwards (MS-FSCC 2.4.31).
    pub(crate) fn mode(&self) -> CreateOptions {
        CreateOptions::from_bits_retain(self.mode.load(Ordering::Relaxed))
    }

    pub(crate) fn set_mode(&self, mode: CreateOptions) {
        self.mode.store(mode.bits(), Ordering::Relaxed);
    }
}

impl Deref for Open {
    type Target = smb_service::Open;

    fn deref(&self) -> &smb_service::Open {
        &self.file
    }
}
