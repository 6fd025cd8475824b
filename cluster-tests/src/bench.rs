//! The figures that the project is held to, each with the same load on etcd or Samba beside it where there is one.

pub mod apply;
pub mod clients;
pub mod create;
pub mod etcd_side;
pub mod figures;
pub mod files;
pub mod load;
pub mod losses;
pub mod machine;
pub mod report;
pub mod storage;
pub mod tenure_side;
pub mod tls;
pub mod volume;
