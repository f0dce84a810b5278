//! Puts the node setting `products.public` into a command before it is proposed, so that every node applies the same thing.
//!
//! The result does not depend on the catalog, so a retry has the digest of the first attempt.

use tidegate_model::{Access, Command, Spec};

/// Makes each product that `command` creates public, unless it names its access.
pub(crate) fn bind(command: &mut Command) {
    match command {
        Command::Apply(_) | Command::Merge(_) => {
            for document in command.documents_mut() {
                if let Spec::Product(product) = &mut document.spec {
                    product.access.get_or_insert(Access::PublicByDefault);
                }
            }
        }
        Command::Batch(commands) => commands.iter_mut().for_each(bind),
        _ => {} // No other command creates a product.
    }
}
