//! The fuzz targets for the parsers that run before a logon. Those parsers are private. This is no stable API.

pub use identity::fuzz::{kerberos, spnego};

pub use crate::dcerpc::fuzz::dcerpc;

#[cfg(test)]
mod tests {
    use fuzz_input::{Shown, corpus, random};

    /// Runs the corpus and random input like it. Returns the results of the corpus.
    fn replay<T>(target: &str, run: fn(&[u8]) -> T) -> Vec<T> {
        let corpus = corpus(target);
        let inputs = corpus.iter().cloned().chain(random(&corpus, 500));
        let mut results: Vec<T> = inputs
            .map(|input| {
                let _shown = Shown(&input);
                run(&input)
            })
            .collect();
        results.truncate(corpus.len());
        results
    }

    #[test]
    fn tokens_are_read_or_refused() {
        assert_eq!(replay("spnego", super::spnego).into_iter().filter(|done| *done).count(), 7);
    }

    #[test]
    fn tickets_are_read_or_refused() {
        let groups = replay("kerberos", super::kerberos);
        assert!(groups.contains(&Some(5)), "the corpus does not reach the last groups of a PAC: {groups:?}");
    }

    #[test]
    fn pdus_are_read_or_refused() {
        let answered: usize = replay("dcerpc", super::dcerpc).into_iter().sum();
        assert!(answered >= 15, "the corpus leads nowhere: {answered} calls were answered");
    }
}
