// node console.mjs LACONIC DIR PICTURE: runs a cluster in DIR with writes like those of
// Kubernetes, lets one controller fill its quota, and takes a picture of the console. It needs the
// ports from 23790 to 23795. NODE_PATH must lead to playwright-core.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const { chromium } = createRequire(import.meta.url)("playwright-core");
const [, , laconic, directory, picture] = process.argv;
const PORT = 23790;
const ENDPOINT = `http://127.0.0.1:${PORT}`;
const SECONDS = 90;

const children = [];
process.on("exit", () => children.forEach((child) => child.kill("SIGINT")));
function start(...words) {
  children.push(spawn(laconic, words, { stdio: ["ignore", "pipe", "inherit"] }));
  return children.at(-1);
}

const encoded = (text) => Buffer.from(text).toString("base64");
async function call(path, fields) {
  const body = JSON.stringify(fields);
  const response = await fetch(`${ENDPOINT}/v3/${path}`, { method: "POST", body });
  return response.json();
}

function write(manager, key, bytes) {
  const managedFields = [{ manager, operation: "Update", time: new Date().toISOString() }];
  const data = `${Math.random()}`.padEnd(bytes, "x");
  const object = JSON.stringify({ kind: "Object", metadata: { managedFields }, data });
  return call("kv/put", { key: encoded(`/registry/${key}`), value: encoded(object) });
}
const read = (key) => call("kv/range", { key: encoded(`/registry/${key}`) });

/** Calls `work` `rate` times a second, between two seconds of the run. */
async function repeat(from, to, rate, work) {
  const began = Date.now();
  for (let turn = 0; from + turn / rate < to; turn++) {
    await sleep(began + 1000 * (from + turn / rate) - Date.now());
    work(turn);
  }
}

start("cluster", directory, `--port=${PORT}`, "--", "--quota-backend-bytes=32000000");
for (let left = 100; !(await read("ready").catch(() => null))?.header; left--) {
  if (left === 0) throw new Error("the cluster does not start");
  await sleep(200);
}
await Promise.all([
  repeat(0, SECONDS, 12, (turn) => write("kubelet", `leases/kube-node-lease/n${turn % 120}`, 300)),
  repeat(0, SECONDS, 1, () => write("kube-scheduler", "leases/kube-system/kube-scheduler", 300)),
  repeat(0, SECONDS, 0.5, (turn) => write("kubelet", `minions/n${turn % 120}`, 3000)),
  repeat(0, SECONDS, 3, (turn) => read(`secrets/shop/s${turn}`)),
  repeat(16, 20, 15, (turn) => write("kube-controller-manager", `pods/shop/web-${turn}`, 2000)),
  repeat(18, 22, 8, (turn) => write("kubelet", `events/shop/web-${turn}`, 500)),
  repeat(42, SECONDS, 40, () => write("shop-operator", "configmaps/shop/state", 20_000)),
]);

const [line] = await once(start("console", `--endpoints=${ENDPOINT}`).stdout, "data");
const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--disable-gpu", "--disable-background-networking"],
});
const page = await browser.newPage({ viewport: { width: 1440, height: 860 } });
await page.goto(`${line}`.split(" ")[0]);
const { y, height } = await page.locator(".columns").boundingBox();
const clip = { x: 0, y: 0, width: 1440, height: y + height + 9 };
await page.screenshot({ path: picture, fullPage: true, clip });
await browser.close();
process.exit();
