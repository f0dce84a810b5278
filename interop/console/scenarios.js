// What a release manager does in the console. Usage: scenarios.js URL NODE_PID...
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { DESKTOP, button, confirm, inspect, link, pass, problems, screenshots, see, signIn, tabTo, tidegate } = require("./browser.js");
const { week } = require("./week.js");

const [url, ...pids] = process.argv.slice(2);
const [GOOD, BAD] = ["demo-thermostat-2.0.0", "demo-gateway-2.0.0"];
const stateOf = (release) => JSON.parse(tidegate("rollout", "status", release)).state;
const servingNode = async (page) => /node (\d)/.exec(await page.locator("footer").textContent())[1];

async function search(page, text) {
  await page.getByRole("searchbox").fill(text);
  await page.keyboard.press("Enter");
}

async function watchAndPause(page) {
  await page.getByRole("searchbox").fill("half typed");
  await see(page, "Stopped automatically");
  await see(page, "pilot (2/3)");
  assert.equal(await page.locator(":focus").inputValue(), "half typed");
  pass("the home page shows, live, the good rollout advance and the bad one stop; the focus stays");
  await page.reload();
  await button(page, `Pause ${GOOD}`).click();
  await see(page, `Paused ${GOOD}`);
  assert.equal(stateOf(GOOD), "PAUSED");
  pass("one click pauses a rollout");

  await page.goto("/");
  const open = link(page, `Open ${GOOD}`);
  await open.hover();
  const place = await open.boundingBox();
  tidegate("rollout", "resume", GOOD);
  await see(page, "There are changes");
  assert.deepEqual(await open.boundingBox(), place);
  await page.mouse.move(0, 0);
  await open.waitFor({ state: "detached" });
  pass("a row stays while the pointer is on it");
  await page.setViewportSize({ width: 1100, height: 740 });
  await page.screenshot({ path: `${screenshots}/readme.png`, caret: "initial" });
  await page.setViewportSize(DESKTOP);
  await inspect(page, "home");
}

async function findDevice(page) {
  await search(page, "gateway-0001");
  await see(page, `It is not offered ${BAD}`);
  await see(page, /Stopped automatically .* devices had failed/);
  pass("one search explains why a device is not updating");
  await page.goto(`/rollouts/${BAD}`);
  await inspect(page, "rollout-stopped");
  await link(page, "rev-b").click();
  await page.getByRole("link", { name: /^gateway-/ }).first().click();
  await see(page, "Its last installation failed");
  await inspect(page, "device");
}

async function inspectOtherPages(page) {
  const pages = {
    rollout: `/rollouts/${GOOD}`,
    rollouts: "/rollouts",
    devices: "/devices?q=-000",
    "devices-empty": "/devices?q=nothing",
    products: "/releases",
    releases: "/releases/demo-gateway",
    override: "/actions/override?device=demo-gateway/gateway-0001&bundle=demo-gateway-2.0.0",
    "not-found": "/rollouts/missing",
    audit: "/audit",
  };
  for (const [name, path] of Object.entries(pages)) {
    await page.goto(path);
    await inspect(page, name);
  }
  await link(page, `pause ${GOOD}`).click();
  await see(page, "Before and after");
  await inspect(page, "audit-record");
  await page.goto("/cluster");
  await see(page, "edge-eu");
  await inspect(page, "cluster");

  await page.goto("/edit?kind=product&id=demo-gateway");
  const editor = page.getByLabel("Manifests");
  const manifest = await editor.inputValue();
  await editor.fill(`${manifest}poll_interval: soon\n`);
  await button(page, "Preview").click();
  await page.locator("textarea[aria-invalid]:focus").waitFor();
  assert.equal(await editor.evaluate((area) => area.value.slice(area.selectionStart, area.selectionEnd)), "poll_interval: soon");
  await inspect(page, "edit-error");
  await editor.fill(`${manifest}poll_interval: 10s\n`);
  await button(page, "Preview").click();
  await see(page, "+ poll_interval");
  await inspect(page, "edit");
  await confirm(page, "Apply");
  pass("an edit selects the line of its error, shows its diff, and applies");
}

async function otherUsers() {
  const viewer = await signIn(url, "viewer.token");
  await viewer.goto(`/rollouts/${BAD}`);
  assert.equal(await link(viewer, `Withdraw ${BAD}`).count(), 0);
  assert.equal((await viewer.goto(`/actions/withdraw?release=${BAD}`)).status(), 403);
  await see(viewer, "has role read and needs operate");
  await viewer.goto("/");
  tidegate("cluster", "token", "revoke", "viewer");
  await viewer.getByLabel("API token").waitFor();
  pass("a read-only user is refused, and is signed out when the token is revoked");

  const plain = await signIn(url, "ops.token", { javaScriptEnabled: false });
  await plain.goto("/devices?q=thermostat-0007");
  await plain.getByRole("checkbox", { name: /^Select/ }).check();
  await button(plain, "Hold").click();
  await confirm(plain, "Hold");
  await see(plain, "Held by ops");
  pass("a device is held without JavaScript");
}

// Returns the killed node.
async function revert(page) {
  await page.goto("/");
  for (const name of [`Open ${BAD}`, `Withdraw ${BAD}`]) {
    await tabTo(link(page, name));
    await page.keyboard.press("Enter");
  }
  await see(page, "Offered demo-gateway-1.0.0");
  await inspect(page, "withdraw");
  await tabTo(page.getByLabel("Reason"));
  await page.keyboard.type("rev-b does not boot");
  const node = await servingNode(page);
  process.kill(pids[node - 1], "SIGKILL");
  await page.keyboard.press("Enter");
  await page.getByText("Done: ").or(button(page, "Retry")).waitFor();
  if (await button(page, "Retry").count()) await button(page, "Retry").press("Enter");
  await see(page, "Withdrawn with the reason “rev-b does not boot”");
  await see(page, /^On this release0$/);
  assert.equal(stateOf(BAD), "ROLLED_BACK");
  pass("the bad rollout is reverted by keyboard, although the node that served its preview was killed");
  return node;
}

async function publish(page) {
  await page.goto("/releases/demo-gateway");
  await link(page, "New release").click();
  await page.getByLabel("Version").fill("2.0.1");
  await page.getByLabel("Files").setInputFiles("gateway.img");
  await page.getByLabel("Stages").fill("canary=20,all=10");
  await button(page, "Preview").click();
  await see(page, "must exceed the previous stage");
  await page.getByLabel("Stages").fill("canary=20,all=100");
  await button(page, "Preview").click();
  await see(page, "Offered demo-gateway-2.0.1");
  await inspect(page, "new-release");
  await confirm(page, "Create and publish");
  await see(page, /Baking in stage 1 of 2 \(canary\); stage 2 \(all\) opens in 15 min/);
  await inspect(page, "rollout-baking");
  tidegate("bundle", "pull", "demo-gateway-2.0.1", "--to", "pulled.img");
  assert(fs.readFileSync("pulled.img").equals(fs.readFileSync("gateway.img")));
  pass("a file is uploaded and published in stages; a rejected form keeps it");
}

async function main() {
  const page = await signIn(url, "ops.token");
  await watchAndPause(page);
  await findDevice(page);
  await inspectOtherPages(page);
  await otherUsers();
  await week(url);
  const killed = await revert(page);
  await publish(page);
  await page.goto("/");
  process.kill(pids[killed % 3], "SIGKILL");
  await see(page, "You see the last known state");
  await inspect(page, "no-majority");
  pass("without a majority, the open page shows the last known state and its age");
  assert.equal(problems.length, 0);
  pass("no axe-core violation, cut content, script error or foreign request");
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error("  FAILED ", error, `\n${problems.join("\n")}`);
    process.exit(1);
  },
);
