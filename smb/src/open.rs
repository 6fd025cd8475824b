//! What a client has open (MS-SMB2 3.3.1.10).

mod sequence;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use lease::{CreateGuid, FileKey, Generation, LeaseKey, OpenId};
use parking_lot::Mutex;
pub(crate) use sequence::{ChannelSequence, Outstanding};
use smb_files::{Handle, Listing};
use tokio::sync::{OnceCell, OwnedSemaphorePermit};
use tokio_util::sync::CancellationToken;

use crate::budget::Descriptors;
use crate::notify::Watch;
use crate::share::Share;
use crate::wire::create::{AccessMask, CreateOptions};

/// An open of a file or a directory.
#[derive(Debug)]
pub(crate) struct Open {
    pub(crate) id: OpenId,
    /// The tree connect that it was opened on.
    pub(crate) tree: u32,
    pub(crate) share: Arc<Share>,
    pub(crate) handle: Arc<Handle>,
    pub(crate) key: FileKey,
    /// What it may be used for.
    pub(crate) access: AccessMask,
    pub(crate) options: CreateOptions,
    /// The lease that it is under.
    pub(crate) lease: Option<LeaseKey>,
    /// Whether its file had other names too (hard links) when it was opened.
    pub(crate) linked: bool,
    /// The break of its oplock that was told last, to be named by its acknowledgement.
    told: Mutex<Option<Told>>,
    /// Whether it outlives its connection: durable, resilient or persistent.
    kept: AtomicBool,
    /// Open.CurrentByteOffset (MS-FSA 2.1.1.6), in bytes.
    position: AtomicU64,
    /// Open.Mode (MS-FSA 2.1.1.6): what of the options can be changed afterwards.
    mode: AtomicU32,
    /// Whether its file was marked for deletion through it.
    deleting: AtomicBool,
    /// Where it is in listing its directory, and the room that this takes in the [share](Share::listed).
    pub(crate) listing: Mutex<Option<(Listing, Option<OwnedSemaphorePermit>)>>,
    /// What it wants to hear of its directory, from the first CHANGE_NOTIFY on.
    pub(crate) watch: OnceCell<Arc<Watch>>,
    /// What its client calls it, if its CREATE may be repeated (MS-SMB2 3.3.1.10, Open.CreateGuid).
    pub(crate) create_guid: Option<CreateGuid>,
    /// Whether its client has used it, and so has had the answer to its CREATE. The table hears of that when a repeat comes.
    used: AtomicBool,
    /// Of one that only looks at attributes: what the table calls it, once it knows it.
    pub(crate) look: Option<OnceCell<OpenId>>,
    /// Which channel it is used through.
    pub(crate) channel: ChannelSequence,
    /// No request can name it any more.
    pub(crate) closed: CancellationToken,
    /// One for the file, and one for a named stream.
    _descriptors: Descriptors,
}

/// The options that FileModeInformation shows (MS-FSCC 2.4.31).
const MODE: u32 = 0x0000_103E;

/// A break of an oplock that the client was told of.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Told {
    pub(crate) generation: Generation,
    /// Whether it has to be acknowledged: one from level II has not.
    pub(crate) ack_required: bool,
}

impl Open {
    pub(crate) fn new(
        id: OpenId,
        (tree, share): (u32, &Arc<Share>),
        handle: Arc<Handle>,
        access: AccessMask,
        options: CreateOptions,
    ) -> Open {
        let key = handle.key();
        let (share, told) = (Arc::clone(share), Mutex::default());
        let (kept, position) = (AtomicBool::new(false), AtomicU64::new(0));
        let mode = AtomicU32::new(options.bits() & MODE);
        Open {
            _descriptors: Descriptors::in_use(1 + u64::from(key.stream.is_some())),
            id,
            tree,
            share,
            handle,
            key,
            access,
            options,
            lease: None,
            linked: false,
            told,
            kept,
            position,
            mode,
            deleting: AtomicBool::new(false),
            listing: Mutex::default(),
            watch: OnceCell::new(),
            create_guid: None,
            used: AtomicBool::new(false),
            look: None,
            channel: ChannelSequence::default(),
            closed: CancellationToken::new(),
        }
    }

    pub(crate) fn note_break(&self, told: Told) {
        *self.told.lock() = Some(told);
    }

    pub(crate) fn told(&self) -> Option<Told> {
        *self.told.lock()
    }

    /// Notes that it outlives its connection.
    pub(crate) fn keep(&self) {
        self.kept.store(true, Ordering::Relaxed);
    }

    /// Whether it outlives its connection: durable, resilient or persistent (MS-SMB2 3.3.1.10).
    pub(crate) fn is_kept(&self) -> bool {
        self.kept.load(Ordering::Relaxed)
    }

    /// Notes that its client uses it: its CREATE is not repeated any more (Open.IsReplayEligible).
    pub(crate) fn note_use(&self) {
        self.used.store(true, Ordering::Relaxed);
    }

    /// Whether its client has used it.
    pub(crate) fn is_used(&self) -> bool {
        self.used.load(Ordering::Relaxed)
    }

    /// Where the last READ or WRITE ended, or where the client has set it: in bytes (MS-FSCC 2.4.40).
    pub(crate) fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    pub(crate) fn set_position(&self, bytes: u64) {
        self.position.store(bytes, Ordering::Relaxed);
    }

    /// How it is used, as far as the client may say so afterwards (MS-FSCC 2.4.31).
    pub(crate) fn mode(&self) -> CreateOptions {
        CreateOptions::from_bits_retain(self.mode.load(Ordering::Relaxed))
    }

    pub(crate) fn set_mode(&self, mode: CreateOptions) {
        self.mode.store(mode.bits(), Ordering::Relaxed);
    }

    /// Whether its file was marked for deletion through it (MS-FSCC 2.4.47, DeletePending).
    pub(crate) fn is_deleting(&self) -> bool {
        self.deleting.load(Ordering::Relaxed)
    }

    /// Whether the name by which it was opened is to go with it.
    pub(crate) fn deletes(&self) -> bool {
        self.is_deleting() || self.options.contains(CreateOptions::DELETE_ON_CLOSE)
    }

    /// Whether that name is the server's to delete, if the file has others then: not where the table was told that the file goes with this open.
    pub(crate) fn deletes_one_name(&self) -> bool {
        if self.options.contains(CreateOptions::DELETE_ON_CLOSE) { self.linked } else { self.is_deleting() }
    }

    pub(crate) fn set_deleting(&self, deleting: bool) {
        self.deleting.store(deleting, Ordering::Relaxed);
    }
}
