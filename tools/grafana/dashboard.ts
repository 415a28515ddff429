// Builds the Grafana dashboard from the panel table, with Grafana's own SDK.
import * as common from '@grafana/grafana-foundation-sdk/common';
import * as grafana from '@grafana/grafana-foundation-sdk/dashboard';
import { DataqueryBuilder } from '@grafana/grafana-foundation-sdk/prometheus';
import { PanelBuilder as StatBuilder } from '@grafana/grafana-foundation-sdk/stat';
import { PanelBuilder as GraphBuilder } from '@grafana/grafana-foundation-sdk/timeseries';
import { format } from 'oxfmt';
import { CLUSTER, type Panel } from './panel.ts';
import { ROWS } from './panels.ts';

const DATASOURCE = { type: 'prometheus', uid: '${datasource}' };
const GRID_WIDTH = 24;
const STAT_COLORS = { warning: 'orange', critical: 'red' };

/** Returns the content of deploy/grafana/moldau.json. */
export async function renderDashboard(): Promise<string> {
  const dashboard = new grafana.DashboardBuilder('Moldau')
    .uid('moldau')
    .description('Health, traffic, consumer lag and storage of a Moldau cluster or single process.')
    .tags(['moldau', 'kafka'])
    .refresh('30s')
    .annotations([])
    .time({ from: 'now-1h', to: 'now' })
    .tooltip(grafana.DashboardCursorSync.Crosshair)
    .variables([
      new grafana.DatasourceVariableBuilder('datasource').label('Data source').type('prometheus'),
      // "All" also matches series without the label, as outside Kubernetes.
      multiVariable('namespace', 'Namespace', 'moldau_build_info', 'namespace'),
      variable('job', 'Cluster (job)', 'moldau_health_problem{namespace=~"$namespace"}', 'job'),
      multiVariable('instance', 'Process', `moldau_build_info{${CLUSTER}}`, 'instance'),
      multiVariable('topic', 'Topic', `kafka_topic_partitions{${CLUSTER}}`, 'topic'),
      multiVariable('group', 'Group', `kafka_consumergroup_members{${CLUSTER}}`, 'consumergroup'),
      multiVariable(
        'connect',
        'Connect (job)',
        'kafka_connect_worker_task_count{namespace=~"$namespace"}',
        'job',
      ),
    ]);
  let id = 0;
  for (const { title, collapsed, panels } of ROWS) {
    const row = new grafana.RowBuilder(title).id(++id);
    const stats = panels.filter(({ stat }) => stat !== undefined).length;
    const graphsPerLine = (panels.length - stats) % 3 === 0 ? 3 : 2;
    const builders = panels.map((panel) =>
      (panel.stat === undefined
        ? graph().span(GRID_WIDTH / graphsPerLine)
        : stat(panel.stat).span(GRID_WIDTH / stats)
      )
        .id(++id)
        .title(panel.title)
        .description(panel.description)
        .unit(panel.unit)
        .noValue(panel.noValue ?? 'No data')
        .datasource(DATASOURCE)
        .targets(targets(panel)),
    );
    // Grafana stores the panels of a collapsed row inside it, and those of an expanded row after it.
    if (collapsed) for (const builder of builders) row.withPanel(builder);
    dashboard.withRow(row.collapsed(collapsed));
    if (!collapsed) for (const builder of builders) dashboard.withPanel(builder);
  }
  const { code } = await format('moldau.json', JSON.stringify(dashboard.build()), { printWidth: 110 });
  return code;
}

function variable(name: string, title: string, series: string, label: string): grafana.QueryVariableBuilder {
  return new grafana.QueryVariableBuilder(name)
    .label(title)
    .datasource(DATASOURCE)
    .query(`label_values(${series}, ${label})`)
    .refresh(grafana.VariableRefresh.OnTimeRangeChanged)
    .sort(grafana.VariableSort.AlphabeticalAsc);
}

function multiVariable(...args: Parameters<typeof variable>): grafana.QueryVariableBuilder {
  return variable(...args)
    .multi(true)
    .includeAll(true)
    .allValue('.*')
    .current({ text: 'All', value: '$__all' });
}

function targets({ queries, stat }: Panel): DataqueryBuilder[] {
  return Object.entries(queries).map(([legend, query], index) => {
    const target = new DataqueryBuilder().refId(String.fromCharCode(65 + index)).expr(query);
    // A minimum step of one scrape interval keeps $__rate_interval long enough for two samples.
    return stat === undefined ? target.range().interval('30s').legendFormat(legend) : target.instant();
  });
}

function graph(): GraphBuilder {
  return new GraphBuilder()
    .height(8)
    .min(0)
    .fillOpacity(10)
    .legend(
      new common.VizLegendOptionsBuilder()
        .showLegend(true)
        .displayMode(common.LegendDisplayMode.List)
        .placement(common.LegendPlacement.Bottom),
    )
    .tooltip(
      new common.VizTooltipOptionsBuilder()
        .mode(common.TooltipDisplayMode.Multi)
        .sort(common.SortOrder.Descending),
    );
}

function stat(kind: NonNullable<Panel['stat']>): StatBuilder {
  const steps =
    kind === 'neutral'
      ? [{ value: null, color: 'text' }]
      : [
          { value: null, color: 'green' },
          { value: 1, color: STAT_COLORS[kind] },
        ];
  return new StatBuilder()
    .height(4)
    .graphMode(common.BigValueGraphMode.None)
    .reduceOptions(new common.ReduceDataOptionsBuilder().calcs(['lastNotNull']))
    .thresholds(new grafana.ThresholdsConfigBuilder().mode(grafana.ThresholdsMode.Absolute).steps(steps));
}
