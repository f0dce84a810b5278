// A release manager's week, without YAML or a terminal. Only the devices come from elsewhere.
const assert = require("node:assert/strict");
const { button, confirm, inspect, link, pass, see, signIn, tidegate } = require("./browser.js");

const KEYS = ["k-1", "k-2", "k-3"];
const offer = (device, version) => JSON.parse(tidegate("check", "--product=kiosk", `--device=${device}`, `--version=${version}`));

async function preview(page, name, label) {
  if (await button(page, "Preview").count()) await button(page, "Preview").click();
  await button(page, label).waitFor();
  await inspect(page, name);
  await confirm(page, label);
}

async function release(page, version, { cohort = "", to, stages }) {
  await page.goto("/");
  await link(page, "New release").click();
  await page.getByRole("textbox", { name: "Product" }).fill("kiosk");
  await page.getByLabel("Cohort").fill(cohort);
  await page.getByLabel("Version").fill(version);
  await page.getByLabel("Files").setInputFiles({ name: "kiosk.img", mimeType: "application/octet-stream", buffer: Buffer.from(version) });
  await page.getByLabel("Release notes").fill(`What is new in ${version}`);
  await page.getByLabel("Stages").fill(stages);
  if (to) {
    await page.getByText("More options").click();
    await page.getByLabel("Only devices with").fill(to);
  }
  await preview(page, "week-release", "Create and publish");
}

async function enrol(page) {
  await page.goto("/releases/kiosk");
  await link(page, "Enrol devices").click();
  await page.getByLabel("Device keys").fill(KEYS.join("\r\n"));
  await page.getByLabel("Attributes").fill("site=berlin");
  await preview(page, "week-enrol", "Enrol");
  await see(page, "3 devices");
  pass("devices are enrolled from a pasted list");
}

async function ship(page) {
  await release(page, "2.0.0", { cohort: "beta", stages: "first=50,all=100" });
  await link(page, "Edit stages kiosk-beta-2.0.0").click();
  await page.getByLabel("Next stages").fill("most=80,all=100");
  await preview(page, "week-stages", "Save stages");
  await see(page, "stage 1 of 3");
  tidegate("rollout", "complete", "kiosk-beta-2.0.0", "--reason", "tested");
  await page.goto("/releases/kiosk");
  await link(page, "Promote kiosk-beta-2.0.0").click();
  await page.getByLabel("To cohort").selectOption("stable");
  await preview(page, "week-promote", "Promote");
  const { versions } = JSON.parse(tidegate("status", "kiosk"));
  assert.deepEqual(versions.filter(({ version }) => version === "2.0.0").map(({ cohort }) => cohort), ["beta", "stable"]);
  pass("a build is uploaded, its stages are edited, and it is promoted");
}

async function environments(page) {
  await release(page, "3.0.0", { to: "env=test", stages: "all=100" });
  tidegate("rollout", "advance", "kiosk-3.0.0", "--reason", "tested");
  await link(page, "Promote to environment kiosk-3.0.0").click();
  await page.getByLabel("To devices with").fill("env=prod");
  await preview(page, "week-environment", "Promote");
  assert.match(tidegate("get", "policy", "kiosk-3.0.0"), /"prod"/);
  pass("a release for the test environment is promoted to production");
}

async function inBulk(page, action, name, fill, label = action) {
  await page.goto("/devices?product=kiosk&where=site%3Dberlin");
  await page.getByLabel("All that match").check();
  await button(page, action).click();
  await fill();
  await preview(page, name, label);
}

async function manageDevices(page, report) {
  await inBulk(page, "Move to cohort", "week-move", () => page.getByLabel("To cohort").selectOption("beta"), "Move");
  await see(page, "kiosk / beta");
  await inBulk(page, "Override", "week-pin", () => page.getByLabel("Bundle").selectOption("kiosk-2.0.0"));
  assert(KEYS.every((key) => offer(key, "1.0.0").reason === "OFFER_OVERRIDE"));
  await report(KEYS.slice(0, 1), "failed");
  await page.goto(`/device?product=kiosk&key=${KEYS[0]}`);
  await link(page, "Clear failures").waitFor();
  await inBulk(page, "Clear failures", "week-retry", () => {});
  await inBulk(page, "Lift overrides", "week-unpin", () => {});
  assert(KEYS.every((key) => offer(key, "1.0.0").reason !== "OFFER_OVERRIDE"));
  pass("all matching devices are moved, pinned, retried and unpinned");
}

async function freeze(page) {
  await page.goto("/releases/kiosk");
  await link(page, "Freeze").click();
  await page.getByLabel("Until").fill("2040-01-09T08:00");
  await preview(page, "week-freeze", "Freeze");
  await see(page, "2040-01-09 08:00 JST");
  assert.equal(JSON.parse(tidegate("get", "hold", "freeze:kiosk")).until, "2040-01-08T23:00:00Z");
  assert.equal(offer(KEYS[0], "1.0.0").reason, "HOLD_FREEZE");
  await page.goto("/releases/kiosk");
  await link(page, "Maintenance window").click();
  await page.getByLabel("Days").selectOption("Saturday and Sunday");
  await preview(page, "week-window", "Set window");
  await see(page, "Saturday and Sunday at 02:00 (Asia/Tokyo) for 3h");
  await inspect(page, "week-holds");
  await page.goto("/releases/kiosk");
  await see(page, /^1\.0\.0: /);
  await inspect(page, "week-product");
  for (const hold of ["freeze:kiosk", "window:kiosk"]) {
    await link(page, "Holds").click();
    await link(page, `Lift ${hold}`).click();
    await preview(page, "week-lift", "Lift");
  }
  assert.doesNotMatch(offer(KEYS[0], "1.0.0").reason, /^HOLD_|WINDOW/);
  pass("a freeze ends at a local time, a window is set, and both are listed and lifted");
}

async function week(url) {
  const page = await signIn(url, "ops.token", { timezoneId: "Asia/Tokyo" });
  const post = async (path, data) => assert((await page.request.post(`https://127.0.0.2:7400${path}`, { data })).ok(), path);
  await release(page, "1.0.0", { stages: "all=100" });
  await link(page, "Complete kiosk-1.0.0").click();
  await confirm(page, "Complete");
  await enrol(page);
  await page.goto("/releases/kiosk");
  await link(page, "New cohort").click();
  await page.getByLabel("Name").fill("beta");
  await preview(page, "week-cohort", "Create cohort");
  for (const device of KEYS) await post("/v1/check", { product: "kiosk", device, version: "1.0.0" });
  await ship(page);
  const event = (kind) => (device) => ({ event_id: `${device}/${kind}`, product: "kiosk", device, release: "kiosk-beta-2.0.0", kind });
  await manageDevices(page, (keys, kind) => post("/v1/events", { events: keys.map(event(kind)) }));
  await freeze(page);
  await page.goto("/releases/kiosk");
  await link(page, "Roll back kiosk-stable-2.0.0").click();
  await see(page, "back to kiosk-1.0.0");
  await preview(page, "week-rollback", "Roll back");
  assert.equal(JSON.parse(tidegate("rollout", "status", "kiosk-stable-2.0.0")).state, "ROLLED_BACK");
  pass("the promoted release is rolled back from the product's page");
  await environments(page);
}

module.exports = { week };
