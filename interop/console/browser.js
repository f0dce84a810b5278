// Chromium sessions, and the checks that apply to every page.
const assert = require("node:assert/strict");
const { execFileSync } = require("node:child_process");
const fs = require("node:fs");
const axe = require("axe-core");
const { chromium } = require("playwright-core");

const screenshots = `${process.env.INTEROP_CACHE}/screenshots`;
const DESKTOP = { width: 1400, height: 900 };
const problems = [];
let browser;

const tidegate = (...args) => execFileSync(process.env.TIDEGATE_BIN, ["-o", "json", ...args], { encoding: "utf8", stdio: "pipe" });
const pass = (what) => console.log(`  ok  ${what}`);
const see = (page, text) => page.getByText(text).first().waitFor();
const button = (page, name) => page.getByRole("button", { name, exact: true }).first();
const link = (page, name) => page.getByRole("link", { name, exact: true }).first();

async function confirm(page, label) {
  await page.getByLabel("Reason").fill("tested by the interop suite");
  await button(page, label).click();
  await see(page, "Done: ");
}

// A new browser profile, signed in with the token in a file.
async function signIn(baseURL, tokenFile, options = {}) {
  browser ??= await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
  const page = await browser.newPage({ baseURL, ignoreHTTPSErrors: true, viewport: DESKTOP, ...options });
  page.setDefaultTimeout(90_000);
  page.on("request", (request) => request.url().startsWith(baseURL) || problems.push(`request to ${request.url()}`));
  page.on("pageerror", (error) => problems.push(`${page.url()}: ${error}`));
  page.on("console", (message) => message.text().includes("Content Security Policy") && problems.push(message.text()));
  await page.goto("/");
  if (browser.contexts().length === 1) await inspect(page, "sign-in");
  await page.getByLabel("API token").fill(fs.readFileSync(tokenFile, "utf8").trim());
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "Needs attention" }).waitFor();
  return page;
}

// Runs axe-core and takes a screenshot, at both widths and in both colour schemes.
async function inspect(page, name) {
  await page.evaluate(axe.source);
  for (const [width, colorScheme] of [[390, "light"], [390, "dark"], [1400, "dark"], [1400, "light"]]) {
    await page.setViewportSize({ ...DESKTOP, width });
    await page.emulateMedia({ colorScheme });
    const runOnly = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"];
    const { violations } = await page.evaluate((options) => axe.run(options), { runOnly, resultTypes: ["violations"] });
    const view = `${name}-${width}-${colorScheme}`;
    problems.push(...violations.map(({ id, nodes }) => `${view}: ${id}: ${nodes[0].html} ${nodes[0].failureSummary}`));
    const isCut = () => [...document.querySelectorAll("html, .card")].some((box) => box.scrollWidth > box.clientWidth + 1);
    if (await page.evaluate(isCut)) problems.push(`${view}: content is wider than the screen`);
    await page.screenshot({ path: `${screenshots}/${view}.png`, fullPage: true, caret: "initial" });
  }
}

// Moves the focus to an element with the Tab key alone.
async function tabTo(locator) {
  await locator.waitFor();
  for (let presses = 0; !(await locator.evaluate((node) => node === document.activeElement)); presses++) {
    assert(presses < 80, `${locator} cannot be reached by keyboard`);
    await locator.page().keyboard.press("Tab");
  }
}

module.exports = { DESKTOP, button, confirm, inspect, link, pass, problems, screenshots, see, signIn, tabTo, tidegate };
