//! Admits machines that join with a token, and keeps the certificates of the cluster's own authority.

mod certificates;
mod renewal;
mod tokens;
mod upkeep;
