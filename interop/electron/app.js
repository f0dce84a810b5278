// Apps that update themselves with the unmodified electron-updater. Node stands in for Electron's `app` and `net` only.
//
//   node app.js URL VERSION COUNT [send-version]
//
// Prints one line per app: the output of the AppImage that it installed, or "no update". In the environment, DEVICE is the end of
// its id, INSTALLED the file that it runs, and TEST_UPDATER_ARCH its architecture. If INSTALLED is an .exe, it only downloads.
const { execFileSync } = require("child_process");
const fs = require("fs");
const https = require("https");
const path = require("path");
const { UUID } = require("builder-util-runtime");
const { AppImageUpdater, NsisUpdater } = require("electron-updater");
const { ElectronHttpExecutor } = require("electron-updater/out/electronHttpExecutor");

const [url, version, count, sendVersion] = process.argv.slice(2);
const { DEVICE = "", INSTALLED } = process.env;
const isWindows = INSTALLED?.endsWith(".exe");

class NodeExecutor extends ElectronHttpExecutor {
  createRequest(options, callback) {
    return https.request(options, callback);
  }
}

async function update(number) {
  const home = fs.mkdtempSync(path.resolve("app-"));
  const config = path.join(home, "app-update.yml");
  fs.writeFileSync(config, JSON.stringify({ provider: "generic", url, updaterCacheDirName: "cache" }));
  fs.writeFileSync(path.join(home, ".updaterId"), UUID.v5(`app-${number}`, UUID.OID).slice(0, 36 - DEVICE.length) + DEVICE);
  process.env.APPIMAGE = path.join(home, "App.AppImage");
  fs.mkdirSync(path.join(home, "cache"));
  fs.writeFileSync(isWindows ? path.join(home, "cache/installer.exe") : process.env.APPIMAGE, INSTALLED ? fs.readFileSync(INSTALLED) : "");
  const paths = { appUpdateConfigPath: config, userDataPath: home, baseCachePath: home };
  const updater = new (isWindows ? NsisUpdater : AppImageUpdater)(null, { name: "app", version, isPackaged: true, ...paths, async whenReady() {}, onQuit() {} });
  updater.httpExecutor = new NodeExecutor();
  if (isWindows) updater._testOnlyOptions = { platform: "win32", isUseDifferentialDownload: true };
  updater.logger = null;
  // Setting a channel also allows downgrades.
  updater.channel = "latest";
  if (sendVersion) updater.requestHeaders = { "x-app-version": version };

  const result = await updater.checkForUpdates();
  if (!result.isUpdateAvailable) return "no update";
  const [file] = await result.downloadPromise;
  if (isWindows) return `downloaded ${path.basename(file)}`;
  if (!updater.install(true, false)) throw new Error("the installation failed");
  return execFileSync(process.env.APPIMAGE).toString().trim();
}

(async () => {
  for (let number = 0; number < Number(count); number++) console.log(await update(number));
})();
