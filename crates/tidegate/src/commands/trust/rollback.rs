//! `trust rollback`: whether a product is rolled back without an operator, or without a reviewer.

use tidegate_client::Client;
use tidegate_model::{ProductId, Span};

use crate::cli::Output;
use crate::cli::rollback::Settings;
use crate::exit::{Failure, Outcome};
use crate::output::{columns, map, print, text};
use crate::{flags, time};

/// Changes the settings that the flags name, and prints all.
pub async fn settings(client: &Client, output: Output, flags: &Settings) -> Outcome {
    let product = ProductId::new(&flags.product).map_err(Failure::flag("--product"))?;
    let window = |text: &String| if text == "off" { Ok(Span::ZERO) } else { time::duration("--without-review-for", text) };
    let window = flags.without_review_for.as_ref().map(window).transpose()?;
    super::warn_if_unknown(client, &product).await?;
    let mut settings = client.rollback_settings(product.as_str()).await?;
    if let Some(state) = &flags.automatic {
        settings.automatic = state == "on";
        settings.trust_anonymous_reports = settings.automatic && flags.trust_anonymous_reports;
    }
    settings.without_review_for_ms = window.map_or(settings.without_review_for_ms, Span::as_millis);
    if flags.automatic.is_some() || window.is_some() {
        client.set_rollback_settings(product.as_str(), settings, &client.request_id()).await.map_err(flags::with_flag_names)?;
    }
    let switch = |is_on| text(if is_on { "on" } else { "off" });
    let window = Some(Span::from_millis(settings.without_review_for_ms)).filter(|window| *window > Span::ZERO);
    let value = map([
        ("product", text(product.as_str())),
        ("automatic", switch(settings.automatic)),
        ("trust_anonymous_reports", switch(settings.trust_anonymous_reports)),
        ("without_review_for", window.map_or(text("off"), |window| text(window.to_string()))),
    ]);
    print(output, &value, &columns("product, automatic, anonymous reports=trust_anonymous_reports, without_review_for"));
    Ok(())
}
