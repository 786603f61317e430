// Draws dashboards with Grafana's libraries, and prints what each panel displays.
// tests/README.md explains its flags.

import { once } from "node:events";
import { readdir, readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { join } from "node:path";
import { parseArgs } from "node:util";

const ROOT = join(import.meta.dirname, "../..");
const BUNDLE = join(ROOT, "target/tools/grafana-page/dist");
const { chromium } = createRequire(join(ROOT, "target/tools/browser/"))("playwright-core");

const ICONS = "/build/img/icons/";
const PATIENCE_MS = 300_000;
/** The height of the title and the pickers, and of one unit of Grafana's grid. */
const [HEAD_PX, UNIT_PX] = [110, 38];

const { values: flags, positionals: paths } = parseArgs({
  allowPositionals: true,
  options: {
    prometheus: { type: "string", default: "http://127.0.0.1:9090" },
    scrape: { type: "string", default: "1" },
    rows: { type: "string", default: "Infinity" },
    width: { type: "string", default: "1600" },
    png: { type: "string" },
    json: { type: "boolean" },
  },
});
if (paths.length === 0 || (flags.png && paths.length > 1)) {
  console.error("usage: node view.mjs [OPTIONS] /d/UID[?QUERY]...; --png takes only one page");
  process.exit(2);
}

async function readDashboards() {
  const directory = join(ROOT, "dashboards/grafana");
  const read = async (name) => JSON.parse(await readFile(join(directory, name)));
  return Promise.all((await readdir(directory)).map(read));
}

const dashboards = await readDashboards();

/** The dashboard at `path`, cut off after `--rows` rows. */
function dashboardAt(path) {
  const whole = dashboards.find(({ uid }) => path.split("?")[0] === `/d/${uid}`);
  if (!whole) throw new Error(`there is no dashboard at ${path}`);
  const firstHidden = whole.panels.filter(({ type }) => type === "row")[Number(flags.rows)];
  const end = firstHidden ? whole.panels.indexOf(firstHidden) : whole.panels.length;
  return { ...whole, panels: whole.panels.slice(0, end) };
}

/** The UIDs that the links at the top of `dashboard` lead to. */
function linkedFrom(dashboard) {
  const tags = dashboard.links.flatMap((link) => link.tags);
  const others = dashboards.filter(({ uid }) => uid !== dashboard.uid);
  return others.filter((other) => other.tags.some((tag) => tags.includes(tag))).map(({ uid }) => uid);
}

function html(dashboard) {
  const setup = { dashboard, linked: linkedFrom(dashboard), scrape: Number(flags.scrape) };
  return `<!doctype html><meta charset="utf-8"><link rel="stylesheet" href="/page.css">
    <script>window.setup = ${JSON.stringify(setup)}</script>
    <div id="root" style="padding:16px"></div><script type="module" src="/page.js"></script>`;
}

async function answer({ pathname, search }) {
  if (pathname.startsWith("/d/")) return ["text/html", html(dashboardAt(pathname))];
  if (pathname.startsWith("/api/v1/")) {
    const response = await fetch(flags.prometheus + pathname + search);
    return ["application/json", await response.text()];
  }
  if (pathname.startsWith(ICONS)) {
    return ["image/svg+xml", await readFile(join(BUNDLE, "icons", pathname.slice(ICONS.length)))];
  }
  const type = pathname.endsWith(".css") ? "text/css" : "text/javascript";
  return [type, await readFile(join(BUNDLE, pathname))];
}

async function draw(page, origin, path) {
  const bottoms = dashboardAt(path).panels.map(({ gridPos }) => gridPos.y + gridPos.h);
  const height = HEAD_PX + UNIT_PX * Math.max(...bottoms);
  await page.setViewportSize({ width: Number(flags.width), height });
  await page.goto(origin + path);
  await page.waitForFunction(() => window.displayed?.(), null, { polling: 250 });
  await page.waitForLoadState("networkidle");
  if (flags.png) await page.screenshot({ path: flags.png });
  return page.evaluate(() => window.displayed());
}

function print({ choices, marks, panels }) {
  console.log(JSON.stringify(choices), JSON.stringify(marks));
  for (const { id, title, values, errors } of panels) {
    const texts = values.map(({ name, text, color }) => [name, text, color].filter(Boolean).join(" "));
    console.log(`${id} ${title}: ${[...errors, ...texts].join(" | ")}`);
  }
}

const server = createServer((request, response) =>
  answer(new URL(request.url, "http://127.0.0.1")).then(
    ([type, body]) => response.writeHead(200, { "content-type": type }).end(body),
    ({ message }) => response.writeHead(404).end(JSON.stringify({ error: message })),
  ),
).listen(0, "127.0.0.1");
await once(server, "listening");
const origin = `http://127.0.0.1:${server.address().port}`;

const browser = await chromium.launch({
  executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
  args: ["--disable-gpu", "--disable-background-networking"],
});
try {
  const page = await browser.newPage({ timezoneId: "UTC", locale: "en-US" });
  page.setDefaultTimeout(PATIENCE_MS);
  const crashed = new Promise((_, reject) => page.on("pageerror", reject));
  for (const path of paths) {
    const displayed = await Promise.race([crashed, draw(page, origin, path)]);
    if (flags.json) console.log(JSON.stringify(displayed));
    else print(displayed);
    if (displayed.panels.some(({ state }) => state === "Error")) process.exitCode = 1;
  }
} finally {
  await browser.close();
  server.close();
}
