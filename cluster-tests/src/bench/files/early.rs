//! The figures of a share with early answers.

use anyhow::Result;

use super::{Bar, Bench, Compared, EARLY, Figure, OPERATIONS, SHARE, Times, median};

impl Bench<'_> {
    pub(super) async fn early_answers(&self) -> Result<Vec<Figure>> {
        let mut figures = Vec::new();
        for operation in OPERATIONS.iter().filter(|operation| operation.entries > Some(0.0)) {
            let compared = self.compare_times(self.count(1), operation.argument, 1, (EARLY, "small")).await?;
            figures.push(Figure {
                name: format!("early answers: {}", operation.name),
                tenure: compared.ours(|times| times.median),
                peer: Some(compared.theirs(|times| times.median)),
                unit: "µs",
                bar: Some(Bar::AtMostTimesPeer(2.0)),
                detail: format!("median; {:.2} log entries each; the peer is smbd", median(compared.entries)),
            });
        }
        let count = self.count(1) as f64;
        figures
            .push(self.beside_plain("takeover", "first open in a folder that another node has", 3.0, |times| times.median).await?);
        let turns = self.beside_plain("turns", "put, get and delete through two nodes in turn", 1.1, |times| times.all).await?;
        figures.push(Figure { tenure: turns.tenure / count, peer: turns.peer.map(|all| all / count), ..turns });
        figures
            .push(self.small_files(EARLY, "own#", "in a folder each, with early answers", Some(Bar::AtLeastTimesPeer(1.0))).await?);
        Ok(figures)
    }

    /// Compares the share that has early answers with the one that has none.
    async fn beside_plain(&self, argument: &str, name: &str, bar: f64, value: fn(&Times) -> f64) -> Result<Figure> {
        let mut compared = Compared::default();
        for round in 0..self.plan.rounds {
            for (share, on_disk, all) in [(EARLY, EARLY, &mut compared.ours), (SHARE, "ours", &mut compared.theirs)] {
                // The nodes would remember a folder that they have contended for.
                let folder = format!("{argument}{round}");
                std::fs::create_dir(self.folder.join(on_disk).join(&folder))?;
                let (times, run) =
                    self.clients.start(&self.ours, &format!("{share}/{folder}"), argument, 1, self.count(1)).await?.go().await?;
                run.end().await?;
                all.push(times);
            }
        }
        Ok(Figure {
            name: format!("early answers, beside none: {name}"),
            tenure: compared.ours(value),
            peer: Some(compared.theirs(value)),
            unit: "µs",
            bar: Some(Bar::AtMostTimesPeer(bar)),
            detail: "the peer is a share of the same nodes without early answers".to_owned(),
        })
    }
}
