// Stand-in for Grafana's Prometheus data source, which is under the AGPL: its queries, steps,
// legends, variables and annotations.
import { createDataFrame, FieldType, LoadingState, rangeUtil } from '@grafana/data';
import { setDataSourceSrv, setRunRequest } from '@grafana/runtime';
import { sceneGraph } from '@grafana/scenes';
import { catchError, from, map, of } from 'rxjs';

async function api(path, parameters) {
  const response = await fetch(`/api/v1/${path}?${new URLSearchParams(parameters)}`);
  const answer = await response.json();
  if (answer.status !== 'success') throw new Error(answer.error);
  return answer.data;
}

function interpolate(text, { scopedVars }, seconds = {}) {
  const timed = text.replace(/\$(__\w+)/g, (all, name) => (name in seconds ? `${seconds[name]}s` : all));
  return sceneGraph.interpolate(scopedVars.__sceneObject.value.valueOf(), timed);
}

const number = (text) => Number(text.replace('Inf', 'Infinity'));

const filled = (format, labels) => format?.replace(/\{\{\s*(.+?)\s*\}\}/g, (_, label) => labels[label] ?? '');

function seriesFrame({ metric, value, values = [value] }, target, step) {
  const displayNameFromDS = filled(target.legendFormat, metric);
  return createDataFrame({
    refId: target.refId,
    fields: [
      { name: 'Time', type: FieldType.time, config: { interval: step * 1000 }, values: values.map(([t]) => t * 1000) },
      { name: 'Value', type: FieldType.number, labels: metric, config: { displayNameFromDS }, values: values.map(([, v]) => number(v)) },
    ],
  });
}

function tableFrame(rows, { refId }) {
  const labels = [...new Set(rows.flatMap((row) => Object.keys(row.metric)))].sort();
  return createDataFrame({
    refId,
    fields: [
      { name: 'Time', type: FieldType.time, values: rows.map((row) => row.value[0] * 1000) },
      ...labels.map((name) => ({ name, type: FieldType.string, values: rows.map((row) => row.metric[name] ?? '') })),
      { name: 'Value', type: FieldType.number, values: rows.map((row) => number(row.value[1])) },
    ],
  });
}

async function frames(target, request, scrape) {
  const [start, end] = [request.range.from.unix(), request.range.to.unix()];
  const step = Math.max(request.intervalMs / 1000, rangeUtil.intervalToSeconds(target.interval ?? `${scrape}s`));
  const seconds = { __interval: step, __rate_interval: Math.max(step + scrape, 4 * scrape), __range: end - start };
  const query = interpolate(target.expr, request, seconds);
  const aligned = (time) => Math.floor(time / step) * step;
  const { result } = await (target.instant
    ? api('query', { query, time: request.range.to / 1000 })
    : api('query_range', { query, step, start: aligned(start), end: aligned(end) }));
  // Like the real data source, this answers an empty result with one frame that has no fields.
  if (!result.length) return [createDataFrame({ refId: target.refId, fields: [] })];
  if (target.format === 'table') return [tableFrame(result, target)];
  return result.map((series) => seriesFrame(series, target, step));
}

/** One mark for each stretch of steps in which a series is above zero. */
function events({ titleFormat }, series) {
  const found = [];
  for (const [times, { values, labels }] of series.filter((frame) => frame.length).map((frame) => frame.fields)) {
    let last;
    for (const time of times.values.filter((_, i) => values[i] > 0)) {
      if (!last || time - last.timeEnd > times.config.interval) {
        last = { time, title: filled(titleFormat, labels) };
        found.push(last);
      }
      last.timeEnd = time;
    }
  }
  return of(found);
}

/** The choices of a variable, from `label_values(...)` or `query_result(...)`. */
async function choices({ query }, request) {
  const [start, end] = [request.range.from.unix(), request.range.to.unix()];
  const [, kind, argument] = interpolate(query, request, { __range: end - start }).match(/^(\w+)\((.+)\)$/);
  if (kind === 'label_values') {
    const [, selector, label] = argument.match(/^(.+),\s*(\w+)$/);
    const values = await api(`label/${label}/values`, { 'match[]': selector, start, end });
    return values.map((text) => ({ text }));
  }
  const { result } = await api('query', { query: argument, time: end });
  return result.map(({ metric, value: [time, value] }) => {
    const labels = Object.entries(metric).map(([name, text]) => `${name}="${text}"`);
    return { text: `{${labels.join(',')}} ${value} ${time * 1000}` };
  });
}

/** Makes the Prometheus behind this page the only data source. It scrapes every `scrape` seconds. */
export function installPrometheus(scrape) {
  const source = {
    name: 'Laconic',
    uid: 'laconic',
    type: 'prometheus',
    meta: { id: 'prometheus', metrics: true },
    interval: `${scrape}s`,
    getRef: () => ({ type: source.type, uid: source.uid }),
    query: async (request) => (await Promise.all(request.targets.map((target) => frames(target, request, scrape)))).flat(),
    metricFindQuery: choices,
    annotations: {
      prepareAnnotation: (annotation) => annotation,
      prepareQuery: ({ expr, step }) => ({ expr, interval: step }),
      processEvents: events,
    },
  };
  setDataSourceSrv({ get: async () => source, getList: () => [source], getInstanceSettings: () => source });
  setRunRequest((_, request) =>
    from(source.query(request)).pipe(
      map((series) => ({ state: LoadingState.Done, series })),
      catchError(({ message }) => of({ state: LoadingState.Error, series: [], errors: [{ message }] })),
      map((data) => ({ ...data, request, timeRange: request.range }))
    )
  );
}
