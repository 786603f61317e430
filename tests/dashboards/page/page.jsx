// Stand-in for Grafana's loader: turns a dashboard's JSON into objects of @grafana/scenes.
import './boot.js';
import '@fontsource/inter/latin-400.css';
import '@fontsource/inter/latin-500.css';
import { EventBusSrv, ThemeContext } from '@grafana/data';
import { initPluginTranslations } from '@grafana/i18n';
import { config, locationService, LocationServiceProvider, setAppEvents, setPluginImportUtils } from '@grafana/runtime';
import * as scenes from '@grafana/scenes';
import { GlobalStyles } from '@grafana/ui';
import { createRoot } from 'react-dom/client';
import { BrowserRouter } from 'react-router-dom';
import { installPanels, shown } from './panels.jsx';
import { installPrometheus } from './prometheus.js';

function variable({ type, name, label, query, datasource, refresh, regex, sort, hide }) {
  const common = { name, label, regex, hide, value: '', text: '' };
  if (type === 'datasource') return new scenes.DataSourceVariable({ ...common, pluginId: query });
  return new scenes.QueryVariable({ ...common, query, datasource, refresh, sort });
}

function item({ id, type, title, description, options, fieldConfig, datasource, targets, transformations = [], gridPos: { x, y, w, h } }) {
  const runner = new scenes.SceneQueryRunner({ datasource, queries: targets, maxDataPointsFromWidth: true });
  const $data = new scenes.SceneDataTransformer({ $data: runner, transformations });
  const body = new scenes.VizPanel({ key: `panel-${id}`, pluginId: type, title, description, options, fieldConfig, $data });
  return new scenes.SceneGridItem({ x, y, width: w, height: h, body });
}

function rows(panels) {
  const groups = [];
  for (const panel of panels) {
    if (panel.type === 'row') groups.push({ title: panel.title, y: panel.gridPos.y, children: [] });
    else groups.at(-1).children.push(item(panel));
  }
  return groups.map((group) => new scenes.SceneGridRow(group));
}

const { dashboard, linked, scrape } = window.setup;
// Panels measure their texts only once, so Grafana's font must be there first.
await Promise.all([400, 500].map((weight) => document.fonts.load(`${weight} 14px Inter`)));
await initPluginTranslations('grafana-scenes', [scenes.loadResources]);
setAppEvents(new EventBusSrv());
setPluginImportUtils({ getPanelPluginFromCache: () => undefined });
installPrometheus(scrape);
installPanels();

const layers = dashboard.annotations.list.map(
  (query) => new scenes.dataLayers.AnnotationsDataLayer({ name: query.name, query, isEnabled: query.enable, isHidden: query.hide })
);
const scene = new scenes.EmbeddedScene({
  $timeRange: new scenes.SceneTimeRange(dashboard.time),
  $variables: new scenes.SceneVariableSet({ variables: dashboard.templating.list.map(variable) }),
  $data: new scenes.SceneDataLayerSet({ layers }),
  controls: [new scenes.VariableValueSelectors({}), new scenes.SceneDataLayerControls(), new scenes.SceneControlsSpacer(), new scenes.SceneTimePicker({})],
  body: new scenes.SceneGridLayout({ children: rows(dashboard.panels), isLazy: false }),
});

/** The links at the top of the page. They carry the variables and the time range. */
function links() {
  const query = scenes.sceneGraph.interpolate(scene, '${__all_variables}&${__url_time_range}');
  return linked.map((uid) => `/d/${uid}?${query}`);
}

function marks({ state }) {
  const titles = state.data?.series.flatMap((frame) => frame.fields.find(({ name }) => name === 'title')?.values ?? []);
  return [state.name, titles];
}

/** What the page displays, or nothing while it loads. */
window.displayed = () => {
  const panels = dashboard.panels.filter(({ type }) => type !== 'row').map(({ id, title }) => {
    const { state, errors = [] } = scenes.sceneGraph.findByKey(scene, `panel-${id}`).state.$data.state.data ?? {};
    const rows = document.querySelectorAll(`[data-viz-panel-key="panel-${id}"] tbody tr`);
    const legend = [...rows].map((row) => row.querySelector('button')?.textContent);
    return { id, title, state, errors: errors.map(({ message }) => message), legend, ...shown[id] };
  });
  const isLoaded = ({ state, values }) => values && ['Done', 'Error'].includes(state);
  if (!panels.every(isLoaded) || !layers.every(({ state }) => state.data)) return undefined;
  const choices = scene.state.$variables.state.variables.map(({ state }) => [state.name, state.options.map(({ label }) => label)]);
  return { choices: Object.fromEntries(choices), marks: Object.fromEntries(layers.map(marks)), links: links(), panels };
};

createRoot(document.getElementById('root')).render(
  <ThemeContext.Provider value={config.theme2}>
    <GlobalStyles />
    <h3>{dashboard.title}</h3>
    <BrowserRouter>
      <LocationServiceProvider service={locationService}>
        <scenes.UrlSyncContextProvider scene={scene}>
          <scene.Component model={scene} />
        </scenes.UrlSyncContextProvider>
      </LocationServiceProvider>
    </BrowserRouter>
  </ThemeContext.Provider>
);
