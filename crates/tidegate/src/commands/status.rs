//! `status`: what runs where, and what needs attention.

mod attention;
mod devices;

use std::collections::BTreeMap;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tidegate_client::admin::v1::RolloutSummary;
use tidegate_client::{Client, Consistency};
use tidegate_controller::status::{Action, Cause, State};
use tidegate_fleet::status::ByRelease;
use tidegate_manifest::print::Value;
use tidegate_model::{
    Catalog, CohortId, HoldKind, ObjectKind, Product, ProductId, ProposalState, Release, RolloutState, board, version_of,
};
use tidegate_planning::overview::{self, Placement};
use tidegate_planning::rollback::add_target_command;
use tidegate_planning::rollback::boards::{is_idle, of_version};
use tidegate_planning::status::has_cause;
use tidegate_planning::{diagnosis, holds, plural};

use self::attention::Attention;
use super::backup::abridged;
use super::rollout::status::rollback_progress;
use super::rollout::{fetch, render};
use super::which;
use crate::cli::Output;
use crate::cli::everyday::Status;
use crate::exit::Outcome;
use crate::output::{columns, map, note, print, print_documents, print_line, text};
use crate::{drawing, flags, lookup, time};

const PRODUCTS_IN_FLIGHT_MAX: usize = 8;
/// Lines about what needs attention in a table. JSON has all.
const ATTENTION_MAX: usize = 20;
/// Rollbacks of one product whose devices are counted. Each count scans its fleet.
const ROLLBACK_SCANS_MAX: usize = 3;
const BAR_WIDTH: usize = 20;

#[derive(Default)]
struct Report {
    places: Vec<Value>,
    rows: Vec<Value>,
    attention: Vec<Attention>,
    /// What needs no attention, such as a window for which devices wait.
    notes: Vec<String>,
}

pub async fn status(client: &Client, output: Output, arguments: &Status) -> Outcome {
    let named = flags::optional("PRODUCT", arguments.product.as_deref(), ProductId::new)?;
    let products = match &named {
        Some(one) => vec![one.clone()],
        None => lookup::list::<Product>(client, ObjectKind::Product, None).await?.into_iter().map(|product| product.id).collect(),
    };
    let (alarms, reviews) = of_cluster(client, named.as_ref()).await;
    let mut all = Report { attention: alarms, ..Report::default() };
    let reports = stream::iter(&products).map(|product| of_product(client, output, product)).buffered(PRODUCTS_IN_FLIGHT_MAX);
    for report in reports.try_collect::<Vec<_>>().await? {
        all.places.extend(report.places);
        all.rows.extend(report.rows);
        all.attention.extend(report.attention);
        all.notes.extend(report.notes);
    }
    all.attention.extend(reviews);
    if output != Output::Table {
        print(
            output,
            &map([
                ("places", Value::List(all.places)),
                ("versions", Value::List(all.rows)),
                ("attention", Value::List(all.attention.iter().map(Attention::to_value).collect())),
            ]),
            &[],
        );
        return Ok(());
    }
    if !all.places.is_empty() {
        print_documents(output, all.places, &columns(devices::COLUMNS));
        print_line("");
    }
    if all.rows.is_empty() {
        note("no release is published; create one with `tidegate deploy`");
    } else {
        print_documents(output, all.rows, &columns("product, cohort, version, state, stage, devices, share"));
    }
    print_line("");
    all.notes.iter().take(ATTENTION_MAX).for_each(print_line);
    print_line(if all.attention.is_empty() { "Nothing needs attention." } else { "Needs attention:" });
    all.attention.iter().take(ATTENTION_MAX).for_each(|it| print_line(format!("  {}", it.message)));
    if all.attention.len() > ATTENTION_MAX {
        print_line(format!("  and {} more; see `tidegate status -o yaml`", all.attention.len() - ATTENTION_MAX));
    }
    Ok(())
}

/// The alarms, and the unauthenticated devices and open reviews of one product or of all. A token for one product may not read these.
async fn of_cluster(client: &Client, product: Option<&ProductId>) -> (Vec<Attention>, Vec<Attention>) {
    let (status, proposals) = tokio::join!(client.cluster_status(), client.proposals());
    let open =
        proposals.unwrap_or_default().into_iter().filter(|it| ProposalState::parse(&it.state) == Some(ProposalState::Open));
    let own = open.filter(|it| product.is_none_or(|id| it.products.iter().any(|own| own == id.as_str())));
    let reviews = own.map(|it| {
        Attention::new(
            attention::Cause::AwaitsReview,
            format!("{} awaits review. Next: tidegate change show {}", it.action, it.id),
        )
    });
    let totals =
        status.iter().flat_map(|status| &status.discarded_reports).filter(|it| diagnosis::is_recent_refusal(it, time::now()));
    let refused = stream::iter(totals.filter(|it| product.is_none_or(|id| id.as_str() == it.product))).filter_map(async |it| {
        let is_locked_out = !diagnosis::has_recovered(it, lookup::latest_device(client, it).await.as_ref());
        is_locked_out.then(|| {
            let message = format!(
                "{}, and shown for at most an hour from then. Next: tidegate doctor",
                diagnosis::of_discards(it, None).found
            );
            Attention { product: it.product.clone(), ..Attention::new(attention::Cause::ReportsDiscarded, message) }
        })
    });
    (
        status
            .iter()
            .flat_map(diagnosis::alarms)
            .map(|message| Attention::new(attention::Cause::ClusterAlarm, message))
            .collect(),
        refused.chain(stream::iter(reviews)).collect().await,
    )
}

async fn of_product(client: &Client, output: Output, product: &ProductId) -> Outcome<Report> {
    let (catalog, counts, rollouts) = tokio::join!(
        which::catalog(client, product),
        client.fleet_status(product, Consistency::Linearizable),
        fetch::many(client, Some(product), true, Consistency::Linearizable)
    );
    let (catalog, rollouts, mut report) = (catalog?, rollouts?, Report::default());
    let about = |cause, message| Attention { product: product.to_string(), ..Attention::new(cause, message) };
    let counted = devices::report(output, product, counts, &mut report);
    let census = counted.as_ref().unwrap_or(const { &ByRelease::new() });
    let rollouts = BTreeMap::from_iter(rollouts.iter().map(|rollout| (rollout.release.as_str(), rollout)));
    let releases = || catalog.releases().values().map(|stored| &stored.body);
    let (placement, total) = (Placement::of(&catalog, releases(), census), census.values().sum());
    let row = |[cohort, version, state, stage]: [&str; 4], devices: u64| {
        let mut row = vec![("product", text(product.as_str())), ("cohort", text(cohort)), ("version", text(version))];
        row.extend([
            ("state", text(state)),
            ("stage", text(stage)),
            ("devices", devices::count(output, counted.as_ref().map(|_| devices))),
        ]);
        row.extend((output == Output::Table).then(|| ("share", text(drawing::bar('█', devices, total, BAR_WIDTH)))));
        map(row)
    };
    let state = |release: &Release| rollouts.get(release.id.as_str()).map_or("", |it| shown_state(&catalog, release, it));
    let mut scans_left = ROLLBACK_SCANS_MAX;
    for line in overview::lines(&catalog, releases(), |release| placement.own.get(&release.id).copied().unwrap_or(0), state) {
        let own =
            Vec::from_iter(line.releases.iter().filter_map(|release| Some((*release, *rollouts.get(release.id.as_str())?))));
        let stage = match own[..] {
            [(release, it)] if !release.rollout.was_completed && release.rollout.state != RolloutState::RolledBack => {
                format!("{}/{} {}", it.stage_number, it.stage_count, it.stage)
            }
            _ => String::new(),
        };
        report.rows.push(row([&line.place(), line.version, state(line.releases[0]), &stage], line.devices));
        let stuck = own.iter().filter(|(release, _)| !is_idle(&catalog, release)).filter(|(release, rollout)| {
            needs_attention(release, rollout, placement.own.get(&release.id).is_some_and(|devices| *devices > 0))
        });
        let mut alike: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (release, rollout) in stuck {
            let causes = Vec::from_iter(rollout.conditions.iter().map(|it| &it.cause));
            alike.entry((causes, &rollout.action, &release.rollout.reason)).or_default().push((*release, *rollout));
        }
        for boards in alike.into_values() {
            let (release, mut rollout) = (boards[0].0, boards[0].1.clone());
            let boards = Vec::from_iter(boards.iter().map(|(release, _)| *release));
            if boards.len() > 1 {
                add_boards(&mut rollout, &catalog, &boards);
            }
            if has_cause(&rollout, Cause::RollbackIncomplete) && boards.len() <= scans_left {
                scans_left -= boards.len();
                rollout.message.extend(count_rollback(client, product, &boards).await);
            }
            if release.rollout.state == RolloutState::Paused {
                let command = add_target_command(&catalog, release);
                rollout.message.extend(command.map(|command| format!(" To add an earlier version: `{command}`.")));
            }
            let message = format!("{product} {} in {}: {}", line.version, release.cohort, render::advice(&rollout));
            let (cohort, release) = (release.cohort.to_string(), release.id.to_string());
            report.attention.push(Attention { cohort, release, ..about(attention::Cause::Other(rollout.cause), message) });
        }
    }
    for ((cohort, version), devices) in &placement.foreign {
        report.rows.push(row([cohort.map_or("", CohortId::as_str), version, "", ""], *devices));
        if let Some(cohort) = cohort.filter(|cohort| overview::is_ahead(&catalog, product, cohort, version)) {
            let message = format!(
                "{product} {version} runs on {} in {cohort}, which has neither that nor a higher version. Such a device gets no \
                 update until you deploy or promote one there, or move it back.",
                plural(*devices as usize, "device")
            );
            report.attention.push(Attention {
                cohort: cohort.to_string(),
                devices: Some(*devices),
                ..about(attention::Cause::DevicesAhead, message)
            });
        }
    }
    let others = total - placement.own.values().chain(placement.foreign.values()).sum::<u64>();
    report.rows.extend((others > 0).then(|| row(["", "other", "", ""], others)));
    report
        .attention
        .extend(freezes(&catalog).map(|message| about(attention::Cause::Other(Cause::Frozen.as_str().to_owned()), message)));
    report.notes.extend(holds::windows(&catalog, time::now()));
    Ok(report)
}

/// How many devices of all `boards` are back, unless one of them cannot be counted.
async fn count_rollback(client: &Client, product: &ProductId, boards: &[&Release]) -> Option<String> {
    let each = join_all(boards.iter().map(|release| rollback_progress(client, release))).await;
    let progress = each.into_iter().reduce(|sum, next| Some(sum?.plus(next?)))??;
    let revoked = progress.revoked(client, product.as_str()).await.map(|revoked| format!(" {revoked}"));
    Some(format!(" {progress}.{}", revoked.unwrap_or_default()))
}

/// Extends the advice for the first of several `boards` to the others.
fn add_boards(first: &mut RolloutSummary, catalog: &Catalog, boards: &[&Release]) {
    first.message += &format!(" Likewise in {}.", abridged(&Vec::from_iter(boards[1..].iter().map(|it| &it.cohort))));
    let is_resumed = matches!(Action::parse(&first.action), Some(Action::Resume | Action::ResumeTarget));
    if let Some((start, id)) = first.command.rsplit_once("--version ")
        && let Some(named) = catalog.releases().get(id).map(|stored| &stored.body)
        && let Some(version) = version_of(catalog, named).filter(|_| is_for_all(catalog, named, boards, is_resumed))
    {
        first.command =
            format!("{start}--cohort {} --version {version}", board::without_board(catalog, &named.product, &named.cohort));
    }
}

/// Whether a command for `named` may name its version instead: it then changes no board besides `boards` and those that were paused with it.
fn is_for_all(catalog: &Catalog, named: &Release, boards: &[&Release], is_resumed: bool) -> bool {
    let is_alike = |it: &&Release| match it.rollout.state {
        _ if boards.contains(it) => true,
        RolloutState::Paused => is_resumed && it.rollout.paused_at == named.rollout.paused_at,
        RolloutState::RolledBack => is_resumed || it.rollout.revert_to.is_some(),
        RolloutState::Draft | RolloutState::Active | RolloutState::Completed => is_resumed,
    };
    of_version(catalog, named).is_ok_and(|all| all.iter().all(is_alike))
}

/// The state, or the freeze or window that the rollout waits for. HELD appears only if it needs attention.
fn shown_state<'r>(catalog: &Catalog, release: &Release, rollout: &'r RolloutSummary) -> &'r str {
    match (State::parse(&rollout.state), Cause::parse(&rollout.cause)) {
        (Some(State::Held), _) if is_idle(catalog, release) => Cause::NoDevices.as_str(),
        (Some(State::Held), _) if has_cause(rollout, Cause::Overtaken) => Cause::Overtaken.as_str(),
        (Some(State::Blocked), Some(Cause::Frozen)) => &rollout.cause,
        (Some(State::Running), Some(Cause::TargetsBlocked)) if has_cause(rollout, Cause::Window) => Cause::Window.as_str(),
        _ => &rollout.state,
    }
}

fn needs_attention(release: &Release, rollout: &RolloutSummary, is_installed: bool) -> bool {
    let has = |cause: Cause| has_cause(rollout, cause);
    match State::parse(&rollout.state) {
        Some(State::Withdrawn) => is_installed && !has(Cause::Superseded) || has(Cause::RollbackIncomplete),
        // A freeze has a line of its own.
        _ if has(Cause::Frozen) && release.rollout.state != RolloutState::Paused => false,
        Some(State::Paused) => true,
        Some(State::Held) => !has(Cause::Overtaken),
        // So has a window, and waiting for it is normal.
        Some(State::Running) if rollout.cause == Cause::TargetsBlocked.as_str() => {
            !has(Cause::Window) || has(Cause::DevicesHeld) || has(Cause::Pinned)
        }
        _ => release.next.is_none() && (render::obstacle(rollout).is_some() || has(Cause::AwaitingApproval)),
    }
}

fn freezes(catalog: &Catalog) -> impl Iterator<Item = String> {
    let all = catalog.holds().values().map(|stored| &stored.body);
    all.filter(|hold| hold.kind == HoldKind::Freeze && hold.is_in_force(time::now())).map(|hold| {
        let until = hold.until.map_or_else(|| "it is lifted".to_owned(), |at| at.to_string());
        let reason = if hold.reason.is_empty() { String::new() } else { format!(": {}", hold.reason) };
        format!("{} is frozen for {} until {until}{reason}", hold.product, holds::audience(hold))
    })
}
