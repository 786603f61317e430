// Stand-ins for Grafana's five panel plugins. All but the state timeline only wire up components of @grafana/ui.
import * as data from '@grafana/data';
import { sceneUtils } from '@grafana/scenes';
import { BarGauge, BigValue, TimeSeries, useTheme2, VizRepeater } from '@grafana/ui';
import { TableNG } from '@grafana/ui/unstable';
import { useLayoutEffect } from 'react';

/** What each panel displays, by its ID. */
export const shown = {};

const STANDARD_OPTIONS = {
  unit: data.stringOverrideProcessor,
  min: data.numberOverrideProcessor,
  max: data.numberOverrideProcessor,
  decimals: data.numberOverrideProcessor,
  displayName: data.displayNameOverrideProcessor,
  noValue: data.stringOverrideProcessor,
  color: data.identityOverrideProcessor,
  links: data.dataLinksOverrideProcessor,
  mappings: data.valueMappingsOverrideProcessor,
  thresholds: data.thresholdsOverrideProcessor,
};
const CUSTOM_OPTIONS = [
  'axisSoftMax', 'drawStyle', 'fillOpacity', 'lineInterpolation', 'lineStyle', 'lineWidth', 'showPoints', 'spanNulls', 'stacking', 'thresholdsStyle',
];

function reduced({ data: { series }, fieldConfig, replaceVariables, timeZone }, theme, reduceOptions) {
  return data.getFieldDisplayValues({ data: series, fieldConfig, reduceOptions, replaceVariables, theme, timeZone });
}

const emptyText = ({ fieldConfig }) => fieldConfig.defaults.noValue ?? 'No data';

function useShown(panel, values) {
  useLayoutEffect(() => {
    const fields = panel.data.series.flatMap((frame) => frame.fields).filter(({ type }) => type !== 'time');
    const isData = (value) => typeof value === 'string' || Number.isFinite(value);
    shown[panel.id] = {
      empty: !fields.some((field) => field.values.some(isData)),
      values: values.length ? values : [{ text: emptyText(panel) }],
      links: fields.flatMap((field) => field.getLinks({ valueRowIndex: 0 }).map(({ href }) => href)),
    };
  });
}

const format = (field, value) => data.formattedValueToString(field.display(value));
const describe = ({ display }) => ({ name: display.title, text: data.formattedValueToString(display), color: display.color });

function Repeated({ panel, orientation, renderValue }) {
  const values = reduced(panel, useTheme2(), panel.options.reduceOptions);
  useShown(panel, values.map(describe));
  return (
    <VizRepeater
      {...{ width: panel.width, height: panel.height, source: panel.data, renderCounter: panel.renderCounter, orientation, renderValue }}
      getValues={() => values}
      getAlignmentFactors={data.getDisplayValueAlignmentFactors}
      minVizHeight={panel.options.minVizHeight}
      itemSpacing={3}
      autoGrid
    />
  );
}

function Stat(panel) {
  const theme = useTheme2();
  const { colorMode, graphMode, justifyMode, textMode, text, orientation } = panel.options;
  const render = ({ value, ...box }) => (
    <BigValue {...{ ...box, theme, colorMode, graphMode, justifyMode, textMode, text }} value={value.display} />
  );
  return <Repeated panel={panel} orientation={orientation} renderValue={render} />;
}

function Bars(panel) {
  const theme = useTheme2();
  const { displayMode, showUnfilled, valueMode, text, orientation } = panel.options;
  const render = ({ value, ...box }) => (
    <BarGauge
      {...{ ...box, theme, displayMode, showUnfilled, text, valueDisplayMode: valueMode }}
      value={value.display}
      field={value.field}
      display={value.view?.getFieldDisplayProcessor(value.colIndex)}
    />
  );
  return <Repeated panel={panel} orientation={orientation} renderValue={render} />;
}

function NoData({ panel, text = emptyText(panel) }) {
  return <div style={{ display: 'grid', placeItems: 'center', height: '100%', fontSize: 18, opacity: 0.65 }}>{text}</div>;
}

/** Fills gaps with nulls, and turns NaN and infinities into nulls, as Grafana does before it draws. */
function graphable({ data: { series }, timeRange }) {
  return series.filter((raw) => raw.length).map((raw) => {
    const frame = data.applyNullInsertThreshold({ frame: raw, refFieldPseudoMin: +timeRange.from, refFieldPseudoMax: +timeRange.to });
    return { ...frame, fields: frame.fields.map((field) => ({ ...field, values: field.values.map((v) => (Number.isFinite(v) ? v : null)) })) };
  });
}

function Annotations({ config, frames = [] }) {
  const theme = useTheme2();
  useLayoutEffect(() => {
    config.addHook('draw', (plot) => {
      for (const { time, timeEnd, color } of frames.flatMap((frame) => new data.DataFrameView(frame).map((row) => ({ ...row })))) {
        const [left, right] = [time, timeEnd ?? time].map((t) => plot.valToPos(t, 'x', true));
        plot.ctx.fillStyle = data.colorManipulator.alpha(theme.visualization.getColorByName(color), right > left ? 0.15 : 0.8);
        plot.ctx.fillRect(left, plot.bbox.top, Math.max(1, right - left), plot.bbox.height);
      }
    });
  }, [config]);
  return null;
}

function Graph(panel) {
  const { width, height, timeRange, timeZone, options, data: { annotations, structureRev } } = panel;
  const frames = graphable(panel);
  const legend = frames.map((frame) => {
    const field = frame.fields[1];
    const results = data.reduceField({ field, reducers: options.legend.calcs });
    const text = options.legend.calcs.map((calc) => format(field, results[calc])).join(' ');
    return { name: data.getFieldDisplayName(field, frame), text };
  });
  useShown(panel, legend);
  if (!frames.length) return <NoData panel={panel} />;
  return (
    <TimeSeries key={annotations?.length} {...{ frames, width, height, timeRange, timeZone, options, structureRev }} legend={options.legend}>
      {(config) => <Annotations config={config} frames={annotations} />}
    </TimeSeries>
  );
}

function Grid(panel) {
  const { width, height, options, data: { series: [frame] } } = panel;
  const column = (field) => ({ name: data.getFieldDisplayName(field, frame), text: field.values.map((v) => format(field, v)).join(', ') });
  useShown(panel, frame?.fields.map(column) ?? []);
  return frame?.length ? <TableNG data={frame} width={width} height={height} noHeader={!options.showHeader} cellHeight={options.cellHeight} /> : <NoData panel={panel} />;
}

/** Grafana's timeline is in no library. Only the texts and colours here are computed by Grafana. */
function Timeline(panel) {
  const { from, to } = panel.timeRange;
  const percent = (time) => (100 * Math.max(0, time - from)) / (to - from);
  const rows = graphable(panel).map((frame) => {
    const [times, field] = frame.fields;
    const starts = [...field.values.keys()].filter((i) => i === 0 || field.values[i] !== field.values[i - 1]);
    const states = starts.map((i, n) => ({ value: field.values[i], start: times.values[i], end: times.values[starts[n + 1]] ?? +to }));
    return { name: data.getFieldDisplayName(field, frame), states: states.filter((s) => s.value !== null).map((s) => ({ ...s, ...field.display(s.value) })) };
  });
  // Unlike the other panels, Grafana's timeline shows an error for an empty result, and not the text for no value.
  const error = 'Data does not have a time field';
  useShown(panel, rows.length ? rows.map(({ name, states }) => ({ name, text: states.map((s) => s.text).join(' ') })) : [{ text: error }]);
  if (!rows.length) return <NoData panel={panel} text={error} />;
  return rows.map(({ name, states }) => (
    <div key={name} style={{ display: 'flex', alignItems: 'center', height: panel.height / rows.length, fontSize: 12 }}>
      <div style={{ width: 90 }}>{name}</div>
      <div style={{ position: 'relative', flex: 1, height: '80%' }}>
        {states.map(({ start, end, text, color }) => (
          <div key={start} style={{ position: 'absolute', inset: `0 ${100 - percent(end)}% 0 ${percent(start)}%`, display: 'grid', placeItems: 'center', overflow: 'hidden', background: color }}>
            {text}
          </div>
        ))}
      </div>
    </div>
  ));
}

export function installPanels() {
  data.standardTransformersRegistry.setInit(() =>
    Object.values(data.standardTransformers)
      .filter(({ id }) => ['organize', 'sortBy'].includes(id))
      .map((transformer) => ({ id: transformer.id, name: transformer.name, transformation: () => transformer }))
  );
  data.standardFieldConfigEditorRegistry.setInit(() =>
    Object.entries(STANDARD_OPTIONS).map(([id, process]) => ({ id, path: id, name: id, process, shouldApply: (field) => field.type !== 'time' }))
  );
  const panels = { stat: [Stat], bargauge: [Bars], table: [Grid], timeseries: [Graph, 'palette-classic'], 'state-timeline': [Timeline, 'continuous-GrYlRd'] };
  for (const [pluginId, [component, mode]] of Object.entries(panels)) {
    const plugin = new data.PanelPlugin(component).useFieldConfig({
      standardOptions: { color: { defaultValue: mode && { mode } } },
      useCustomConfig: (builder) => {
        for (const id of CUSTOM_OPTIONS) builder.addCustomEditor({ id, path: id, name: id, process: data.identityOverrideProcessor, shouldApply: () => true });
      },
    });
    sceneUtils.registerRuntimePanelPlugin({ pluginId, plugin: plugin.setDataSupport({ annotations: true }) });
  }
}
