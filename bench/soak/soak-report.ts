// Decides whether the measurements of a soak test stayed flat, and renders them as a table and a chart.
//
// A series is flat if the median of its last quarter exceeds the median of its second quarter by no more than
// its tolerance. The first quarter is warm-up, during which caches fill and nothing has expired yet.
import { LineChart } from 'echarts/charts';
import { GridComponent, LegendComponent, TitleComponent } from 'echarts/components';
import { init, use } from 'echarts/core';
import { SVGRenderer } from 'echarts/renderers';
import { finishChart } from '../chart.ts';
import { median } from '../measurement.ts';
import { page, table } from '../report.ts';

use([LineChart, GridComponent, LegendComponent, TitleComponent, SVGRenderer]);

/** `tolerance` is the allowed growth, as a fraction. */
const SERIES = {
  residentMb: { title: 'Resident memory of the brokers, MB', tolerance: 0.1 },
  cacheMb: { title: 'Record caches of the brokers, MB', tolerance: 0.1 },
  descriptors: { title: 'Open file descriptors of the brokers', tolerance: 0.1 },
  postgresMb: { title: 'PostgreSQL database, MB', tolerance: 0.1 },
  storedMb: { title: 'Data directory or bucket, MB', tolerance: 0.1 },
  p99Ms: { title: 'End-to-end p99, ms', tolerance: 0.25 },
  brokerCores: { title: 'CPU of the brokers, cores', tolerance: 0.25 },
} as const;
type Series = keyof typeof SERIES;
const SERIES_NAMES = Object.keys(SERIES) as Series[];

/** The measurements at the end of one window. */
export type SoakSample = { readonly minute: number } & Partial<Readonly<Record<Series, number>>>;

export interface EngineResult {
  readonly engine: string;
  readonly samples: SoakSample[];
  /** What the load did, or why it failed. */
  outcome: string;
}

export interface Trend {
  readonly engine: string;
  readonly series: Series;
  readonly early: number;
  readonly late: number;
  readonly isFlat: boolean;
}

export function trends({ engine, samples }: EngineResult): Trend[] {
  return SERIES_NAMES.flatMap((series) => {
    const values = samples.flatMap((sample) => sample[series] ?? []);
    const quarter = Math.floor(values.length / 4);
    if (quarter === 0) return [];
    const early = median(values.slice(quarter, 2 * quarter));
    const late = median(values.slice(-quarter));
    return [{ engine, series, early, late, isFlat: late <= early * (1 + SERIES[series].tolerance) }];
  });
}

export function soakMarkdown(title: string, results: readonly EngineResult[], chartFile: string): string {
  const format = (value: number): number => Number(value.toPrecision(3));
  const rows = results.flatMap(trends).map(({ engine, series, early, late, isFlat }) => {
    const { title: name, tolerance } = SERIES[series];
    return [engine, name, format(early), format(late), `${tolerance * 100}%`, isFlat ? 'flat' : '**grew**'];
  });
  const medians = ['Median of the second quarter', 'Median of the last quarter'];
  return page(
    `# ${title}`,
    `![The measurements over time](${chartFile})`,
    table(['Engine', 'Measurement', ...medians, 'Tolerance', 'Result'], rows),
    results.map(({ engine, outcome }) => `- ${engine}: ${outcome}`).join('\n'),
  );
}

const PANEL = { width: 500, height: 220 };
const HEADER_HEIGHT = 40;

/** Returns an SVG document with one panel for each series, in two columns. */
export function soakChart(results: readonly EngineResult[]): string {
  const left = (index: number): number => (index % 2) * PANEL.width;
  const top = (index: number): number => HEADER_HEIGHT + Math.floor(index / 2) * PANEL.height;
  const size = { width: 2 * PANEL.width, height: top(SERIES_NAMES.length + 1) };
  const chart = init(null, null, { renderer: 'svg', ssr: true, ...size });
  const panels = <T>(panel: (index: number, series: Series) => T): T[] =>
    SERIES_NAMES.map((series, index) => panel(index, series));
  chart.setOption({
    animation: false,
    backgroundColor: '#ffffff',
    color: ['#2f6fb3', '#e08a2c'],
    legend: { top: 10, itemGap: 48 },
    title: panels((i, series) => ({
      text: SERIES[series].title,
      left: left(i) + 16,
      top: top(i),
      textStyle: { fontSize: 14 },
    })),
    grid: panels((i) => ({
      left: left(i) + 60,
      top: top(i) + 40,
      width: PANEL.width - 120,
      height: PANEL.height - 80,
    })),
    xAxis: panels((gridIndex) => ({ gridIndex, type: 'value', name: 'min' })),
    yAxis: panels((gridIndex) => ({ gridIndex, type: 'value' })),
    series: panels((i, series) =>
      results.map(({ engine, samples }) => ({
        name: engine,
        type: 'line',
        showSymbol: false,
        xAxisIndex: i,
        yAxisIndex: i,
        data: samples.map((sample) => [sample.minute, sample[series]]),
      })),
    ).flat(),
  });
  return finishChart(chart);
}
