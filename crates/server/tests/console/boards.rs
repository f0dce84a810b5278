//! Actions on all boards of a version.

use super::browser::Browser;
use super::start;
use crate::nodes::Cluster;

const PRODUCT: &str = "/releases/gw";
const ROLL_BACK: &str = "/actions/rollback-boards";

/// Product `gw` with the boards `a` and `b`, on which 1.0.0 has completed and 2.0.0 is rolling out.
async fn start_boards() -> (Cluster, Browser) {
    let (cluster, mut browser) = start(1, &[]).await;
    for version in ["1.0.0", "2.0.0"] {
        for board in ["a", "b"] {
            let description = format!(r#"software = {{ version = "{version}"; {board} = {{ images: (); }}; }}"#);
            let header = format!("070702{:048}{:08X}{:032}{:08X}{:08}", 0, description.len(), 0, 15, 0);
            let image = format!("{header}sw-description\0\0\0\0{description}TRAILER!!!");
            let form = browser.get("/actions/create?product=gw").await;
            let preview = browser.upload(&form, &[], &format!("{board}.swu"), &image).await.expect(200, &[]);
            browser.submit(&preview, "/actions/create", &[("reason", "go")]).await.expect(200, &["Done: "]);
        }
        if version == "1.0.0" {
            for id in ["gw-1.0.0", "gw-1.0.0:b"] {
                browser.act(&format!("/actions/complete?release={id}"), &[]).await;
            }
        }
    }
    (cluster, browser)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_product_is_paused_as_a_whole() {
    let (cluster, mut browser) = start_boards().await;
    let page = browser.get(PRODUCT).await.expect(200, &["Pause everything"]);
    let pause = [("product", "gw")];
    browser.submit(&page, "/pause", &pause).await.expect(200, &["Paused 2 rollouts", "!Pause everything"]);
    browser.submit(&page, "/pause", &pause).await.expect(200, &["already stopped"]);
    browser.submit(&page, "/pause", &[("product", "none")]).await.expect(404, &["does not exist"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_boards_are_paused_resumed_and_rolled_back_together() {
    let (cluster, mut browser) = start_boards().await;
    let page = browser.get(PRODUCT).await.expect(200, &["Pause all boards of 2.0.0 in ", "!>Resume all boards<"]);
    let pause = [("boards", "gw-2.0.0:a")];
    browser.submit(&page, "/pause", &pause).await.expect(200, &["Paused 2 boards", "Resume all boards", "!Pause all boards"]);
    browser.submit(&page, "/pause", &pause).await.expect(200, &["already stopped"]);
    let resume = "/actions/resume-boards?release=gw-2.0.0:b";
    browser.act(resume, &["This resumes 2 boards", "tidegate resume gw --cohort"]).await.expect(200, &["!>Resume all boards<"]);
    browser.get(resume).await.expect(400, &["No board is paused"]);

    let url = format!("{ROLL_BACK}?release=gw-2.0.0:a");
    let preview = browser.get(&url).await.expect(200, &["withdraws gw-2.0.0:a for good", "withdraws gw-2.0.0:b for good"]);
    for _ in 0..2 {
        browser.submit(&preview, ROLL_BACK, &[("reason", "it crashes")]).await.expect(200, &["Done: ", "!Pause all boards"]);
    }
    for board in ["a", "b"] {
        browser.get(&format!("/rollouts/gw-2.0.0:{board}")).await.expect(200, &["Withdrawn with the reason “it crashes”"]);
    }
    browser.get(&format!("{ROLL_BACK}?release=r0")).await.expect(400, &["no releases of their own"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_board_that_changed_after_the_preview_does_not_hold_up_the_others() {
    let (cluster, mut browser) = start_boards().await;
    let url = format!("{ROLL_BACK}?release=gw-2.0.0:a");
    let preview = browser.get(&url).await;
    browser.submit(&preview, "/pause", &[("release", "gw-2.0.0:a")]).await.expect(200, &["Paused gw-2.0.0:a"]);
    browser
        .submit(&preview, ROLL_BACK, &[("reason", "bad")])
        .await
        .expect(400, &["Only 1 of 2 boards accepted", "What will happen"]);
    browser.get("/rollouts/gw-2.0.0:a").await.expect(200, &["!Withdrawn with"]);
    browser.get("/rollouts/gw-2.0.0:b").await.expect(200, &["Withdrawn with"]);
    browser.act(&url, &[]).await;
    browser.get("/rollouts/gw-2.0.0:a").await.expect(200, &["Withdrawn with"]);
    cluster.stop().await;
}
