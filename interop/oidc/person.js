// Usage: person.js NAME URL. Confirms the device code at the URL, or signs in to the console there and approves the open change.
const assert = require("node:assert/strict");
const { chromium } = require("playwright-core");
const { inspect, problems } = require("../console/browser.js");

const [name, url] = process.argv.slice(2);

(async () => {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu", "--disable-quic"] });
  const page = await browser.newPage({ ignoreHTTPSErrors: true });
  // The provider's pages link a web font.
  await page.route((target) => !target.hostname.startsWith("127."), (route) => route.abort());
  const click = (role, name) => page.getByRole(role, { name }).first().click();
  const isConsole = !url.includes("user_code");
  await page.goto(url);
  if (isConsole) await inspect(page, "sign-in");
  await (isConsole ? click("link", "Sign in with your account") : click("button", "Confirm"));
  await page.fill("[name=login]", name);
  await page.fill("[name=password]", "any");
  await click("button", "Sign-in");
  await click("button", "Continue");
  if (isConsole) {
    await page.getByRole("heading", { name: "Changes" }).waitFor();
    await inspect(page, "changes");
    await click("link", /^Change \d/);
    await page.getByRole("heading", { name: "Effect" }).waitFor();
    await inspect(page, "change");
    await click("button", "Approve");
  }
  await page.getByText("Done").first().waitFor();
  await browser.close();
  assert.deepEqual(problems, []);
})();
