// node trace.mjs TRACE PICTURE: saves Perfetto's view of the first election in TRACE.
// tests/perfetto/page.mjs says what this needs.
import { open, query } from '../../tests/perfetto/page.mjs';

const [, , trace, picture] = process.argv;
const { page, close } = await open(trace, { width: 1200, height: 680 });
const [[begin, length]] = await query(page, `
  SELECT ts, dur FROM slice WHERE category = 'election' AND name LIKE '% wins term 1'`);
await page.evaluate(([from, to]) => {
  globalThis.app.sidebar.toggleVisibility();
  globalThis.app.trace.timeline.setViewportTime(BigInt(from), BigInt(to));
}, [Math.round(begin - length / 30), Math.round(begin + length * 1.45)]);
await page.evaluate(() => globalThis.waitForPerfettoIdle());
// The search field and the map above the rows, and the tabs below them, would only take room.
await page.screenshot({ path: picture, clip: { x: 0, y: 114, width: 1200, height: 436 } });
await close();
