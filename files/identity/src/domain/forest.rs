//! The forest that the domain is in. Windows' picker of users starts its search there.

use super::names::PATIENCE;
use super::{Domain, winbind};

impl Domain {
    /// The DNS name of the forest. It is the domain's own name until a controller or winbind has told it.
    pub async fn forest(&self) -> String {
        let config = &self.0.config;
        if self.0.forest.get().is_none()
            && (config.winbind || !config.controllers.is_empty() || self.membership().account.is_some())
        {
            // A client that has waited long enough gets the domain's name.
            tokio::time::timeout(PATIENCE, self.ask_in_turn(self.learn_forest())).await.ok();
        }
        self.0.forest.get().cloned().unwrap_or_else(|| self.realm()).to_lowercase()
    }

    async fn learn_forest(&self) -> Result<(), String> {
        // The call before this one may have learnt it.
        if self.0.forest.get().is_none() {
            let forest = self.ask_for_forest().await?;
            self.0.forest.get_or_init(|| forest);
        }
        Ok(())
    }

    async fn ask_for_forest(&self) -> Result<String, String> {
        if self.0.config.winbind && self.membership().account.is_none() {
            return winbind::forest(&self.realm()).await;
        }
        let forest = self.at_any_controller(false, |controller| async move { controller.forest().await }).await?;
        Ok(forest.ok_or("no controller is configured")?)
    }
}
