//! The file system of the machine.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;

use super::direct::DirectFile;
use super::{Disk, DiskFile};

/// The file system of the machine.
#[derive(Debug, Clone, Copy, Default)]
pub struct RealDisk;

impl RealDisk {
    /// Opens a file that may be write-protected, and is not to be changed.
    pub fn open_to_read(path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(RealFile::over(File::open(path)?))
    }
}

impl Disk for RealDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        // The log and the snapshots have the secrets of the catalog.
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(true).mode(0o600).open(path)?;
        Ok(RealFile::over(file))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(RealFile::over(OpenOptions::new().read(true).write(true).open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }
}

#[derive(Debug)]
struct RealFile {
    file: File,
    through: Mutex<Through>,
}

/// How a file is written through to the disk.
#[derive(Debug)]
enum Through {
    /// It has not been yet.
    Unused,
    Direct(DirectFile),
    /// The file system has only writes through the page cache.
    Cache,
}

impl RealFile {
    fn over(file: File) -> Arc<dyn DiskFile> {
        Arc::new(RealFile { file, through: Mutex::new(Through::Unused) })
    }
}

impl DiskFile for RealFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn set_size(&self, size: u64) -> io::Result<()> {
        self.file.set_len(size)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if let Through::Direct(direct) = &mut *self.through.lock() {
            direct.forget();
        }
        self.file.write_all_at(bytes, offset)
    }

    fn write_through(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut through = self.through.lock();
        if matches!(*through, Through::Unused) {
            *through = DirectFile::beside(&self.file).map_or(Through::Cache, Through::Direct);
        }
        if let Through::Direct(direct) = &mut *through {
            match direct.write(bytes, offset, &self.file) {
                // Some file systems refuse only the write.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => *through = Through::Cache,
                written => return written.and_then(|()| self.sync()),
            }
        }
        self.file.write_all_at(bytes, offset)?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }
}
