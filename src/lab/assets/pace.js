"use strict";
// Maps playing time to the time of the run. Every flight gets about one beat, however long it
// really takes, and idle time is skipped.

/** The beats that a window without flights gets. */
const IDLE_BEATS = 0.4;

/** Linear interpolation between rising `[x, y]` points. */
function interpolate(points, x) {
  const next = Math.min(points.length - 1, Math.max(1, countUntil(points, x)));
  const [[x0, y0], [x1, y1]] = [points[next - 1], points[next]];
  return x >= x1 ? y1 : y0 + ((y1 - y0) * Math.max(0, x - x0)) / (x1 - x0);
}

/** The pace of a window. `momentAt` takes a share of the playing time, and `shareAt` returns one. */
function paceOf(flights, from, to) {
  const inside = flights
    .flatMap(([sent, arrived]) => [sent, arrived])
    .filter((at) => at > from && at < to);
  const moments = [...new Set(inside)].sort((one, other) => one - other);
  const waiting = flights.toSorted((one, other) => other[0] - one[0]);
  const points = [[from, 0]];
  let flying = [];
  for (const next of [...moments, to]) {
    const [at, beats] = points.at(-1);
    while (waiting.at(-1)?.[0] <= at) flying.push(waiting.pop());
    flying = flying.filter(([, arrived]) => arrived > at);
    const beat = flying.reduce(
      (least, [sent, arrived]) => Math.min(least, arrived - sent),
      (to - from) / IDLE_BEATS,
    );
    points.push([next, beats + (next - at) / beat]);
  }
  const beats = points.at(-1)[1];
  const inverse = points.map(([at, beat]) => [beat, at]);
  return {
    beats,
    momentAt: (share) => interpolate(inverse, share * beats),
    shareAt: (at) => interpolate(points, at) / beats,
  };
}
