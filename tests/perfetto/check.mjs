// node check.mjs TRACE FOLLOWERS: opens TRACE in Perfetto's own user interface, asks its trace
// processor whether it took all of it, follows 20 random puts by SQL, and prints as one line of JSON
// what it found: `reached` counts the puts whose arrows lead to FOLLOWERS followers at least, `back`
// those whose arrows lead to their answer, and `rows` has the labels that are shown without a click.
// Status 1 if not all was taken. page.mjs says what this needs.
import fs from 'node:fs';
import zlib from 'node:zlib';
import { open, query, visibleRows } from './page.mjs';

const [, , trace, followers] = process.argv;

/// The MID of a slice of a client's, or of the slice `id`.
const mid = (id) => (id == null ? "extract_arg(slice.arg_set_id, 'args.mid')"
  : `(SELECT extract_arg(put.arg_set_id, 'args.mid') FROM slice AS put WHERE put.id = ${id})`);

/// From a put's slice along arrows (request, batch, message, message, answer; one more if it was
/// held): how many followers it reaches, and whether it comes back,
/// to the answer within it.
const follow = (put) => `
  WITH RECURSIVE walk(slice, depth) AS (
    SELECT id, 0 FROM slice WHERE ${mid()} = ${mid(put)} AND name = 'on its way'
    UNION
    SELECT flow.slice_in, walk.depth + 1 FROM walk JOIN flow ON flow.slice_out = walk.slice
    WHERE walk.depth < 6)
  SELECT
    (SELECT count(DISTINCT thread.utid) FROM walk
      JOIN slice ON slice.id = walk.slice JOIN thread_track ON slice.track_id = thread_track.id
      JOIN thread USING (utid)
      WHERE walk.depth <= 4 AND thread.name LIKE '% handling · row' AND slice.name = 'append'),
    (SELECT count(*) FROM walk JOIN slice ON slice.id = walk.slice
      WHERE ${mid()} = ${mid(put)} AND slice.name = 'ok')`;

const { page, close } = await open(trace);
const rows = await visibleRows(page);
const bytes = fs.readFileSync(trace);
const text = (bytes[0] === 0x1f ? zlib.gunzipSync(bytes) : bytes).toString('utf8');
const arrows = text.split('\n').filter((l) => l.startsWith('{"ph":"s"')).length;
const wrong = await query(page, `
  SELECT name, value FROM stats WHERE value > 0
  AND (severity IN ('error', 'data_loss') OR name = 'flow_end_without_start')`);
const [[flows]] = await query(page, 'SELECT count(*) FROM flow');
const [[slices]] = await query(page, 'SELECT count(*) FROM slice');
const puts = await query(page, `
  SELECT id FROM slice WHERE name = 'put ok' ORDER BY (id * 2654435761) % 1000003 LIMIT 20`);
let reached = 0;
let back = 0;
for (const [put] of puts) {
  const [[at, returns]] = await query(page, follow(put));
  reached += at >= Number(followers);
  back += returns > 0;
}
await close();
const good = wrong.length === 0 && flows === arrows && slices > 0;
const found = { good, wrong, slices, arrows, flows, puts: puts.length, reached, back, rows };
console.log(JSON.stringify(found));
process.exit(good ? 0 : 1);
