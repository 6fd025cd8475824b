//! What a client has open (MS-SMB2 3.3.1.10): an open of the file service, and what SMB keeps beside it.

mod sequence;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use lease::{Generation, OpenId};
use parking_lot::Mutex;
use sequence::ChannelSequence;
pub(crate) use sequence::Outstanding;

use crate::wire::create::CreateOptions;

/// The options that FileModeInformation shows (MS-FSCC 2.4.31).
const MODE: u32 = 0x0000_100E;
/// The options that FileModeInformation sets. The SMB server ignores the two for synchronous I/O in CREATE (MS-SMB2 3.3.5.9), so no open has them.
pub(crate) const MODE_SETTABLE: CreateOptions = CreateOptions::WRITE_THROUGH.union(CreateOptions::SEQUENTIAL_ONLY);

/// An open of a file or a directory.
#[derive(Debug)]
pub(crate) struct Open {
    /// The id that the client knows. It is that of `file`, unless the session has replaced that.
    pub(crate) id: OpenId,
    pub(crate) file: Arc<files::Open>,
    /// The tree connect that it was opened on.
    pub(crate) tree: u32,
    /// The break of its oplock that was sent last, to be named by its acknowledgement.
    pub(crate) last_break: Mutex<Option<SentBreak>>,
    /// Open.Mode (MS-FSA 2.1.1.6): what of the options can be changed afterwards.
    mode: AtomicU32,
    /// Which channel it is used through.
    channel: Arc<ChannelSequence>,
    /// Its CREATE is an overwrite that the client could replay, and TCP has not delivered the
    /// reply.
    pub(crate) is_unconfirmed_overwrite: AtomicBool,
    /// The table may have the record of a truncation through this open, from this session or the
    /// one before it.
    pub(crate) may_have_record: AtomicBool,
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
    pub(crate) fn new(file: Arc<files::Open>, tree: u32, sequence: u16) -> Open {
        let (mode, channel) = (AtomicU32::new(file.options.bits() & MODE), Arc::<ChannelSequence>::default());
        channel.begin(sequence);
        Open {
            id: file.id,
            file,
            tree,
            last_break: Mutex::default(),
            mode,
            channel,
            is_unconfirmed_overwrite: false.into(),
            may_have_record: false.into(),
        }
    }

    /// The same handle of the client, for another open of the service.
    pub(crate) fn moved_to(&self, file: Arc<files::Open>) -> Open {
        let (mode, channel) = (self.mode().bits().into(), Arc::clone(&self.channel));
        Open {
            id: self.id,
            file,
            tree: self.tree,
            last_break: Mutex::default(),
            mode,
            channel,
            is_unconfirmed_overwrite: false.into(),
            may_have_record: false.into(),
        }
    }

    /// The service's open. Without other references to it, its close also waits for the host's descriptor.
    pub(crate) fn into_file(self: Arc<Self>) -> Arc<files::Open> {
        Arc::clone(&self.file)
    }

    /// How it is used, as far as the client may say so afterwards (MS-FSCC 2.4.31).
    pub(crate) fn mode(&self) -> CreateOptions {
        CreateOptions::from_bits_retain(self.mode.load(Ordering::Relaxed))
    }

    /// Sets the settable options (MS-FSA 2.1.5.15.8). An open without buffering keeps WRITE_THROUGH as it is.
    pub(crate) fn set_mode(&self, asked: CreateOptions) {
        let old = self.mode();
        let settable =
            if old.contains(CreateOptions::NO_INTERMEDIATE_BUFFERING) { CreateOptions::SEQUENTIAL_ONLY } else { MODE_SETTABLE };
        self.mode.store((old.difference(settable) | asked & settable).bits(), Ordering::Relaxed);
    }
}

impl Deref for Open {
    type Target = files::Open;

    fn deref(&self) -> &files::Open {
        &self.file
    }
}
