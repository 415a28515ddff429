// Draws a run as an SVG bar chart that shows, for each row, how many times better one system is than
// another.
//
// Bars start at 1 (equal) and grow to the right where the subject is better and to the left where it is
// worse. The scale is logarithmic, so 2× and 1/2× have the same length. Each metric defines whether higher or
// lower is better, so one chart can show throughput, CPU, latency, memory and startup time.
import { BarChart } from 'echarts/charts';
import { GridComponent, MarkLineComponent, TitleComponent } from 'echarts/components';
import { init, use } from 'echarts/core';
import { SVGRenderer } from 'echarts/renderers';

use([BarChart, GridComponent, MarkLineComponent, TitleComponent, SVGRenderer]);

const WIDTH = 1_000;
const ROW_HEIGHT = 38;
const HEADER_HEIGHT = 80;
const FOOTER_HEIGHT = 50;
const LABEL_WIDTH = 450;
/** Bars end at 64× and 1/64×. A ratio can be infinite, for example if a load causes no requests. */
const MAX_EXPONENT = 6;

const exponentOf = (value: number): number =>
  Math.max(-MAX_EXPONENT, Math.min(MAX_EXPONENT, Math.log2(value)));

/** Formats a ratio: 4 as "4×", 0.25 as "0.25×" and 1.53 as "1.5×". */
export function formatRatio(value: number): string {
  if (value === Infinity) return '∞';
  if (value >= 100) return `${Math.round(value)}×`;
  if (value >= 1) return `${Number(value.toPrecision(2))}×`;
  return `${Number(value.toFixed(2))}×`;
}

export interface Bars {
  readonly title: string;
  readonly subtitle: string;
  /** Each value is a ratio, and above 1 is better. */
  readonly bars: readonly { readonly label: string; readonly value: number }[];
}

/** Returns an SVG document. */
export function drawBars({ title, subtitle, bars }: Bars): string {
  const exponents = bars.map(({ value }) => exponentOf(value));
  // Leave space for the label of the longest bar on each side.
  const left = Math.floor(Math.min(0, ...exponents) - 0.6);
  const right = Math.ceil(Math.max(0, ...exponents) + 0.6);
  const chart = init(null, null, {
    renderer: 'svg',
    ssr: true,
    width: WIDTH,
    height: HEADER_HEIGHT + bars.length * ROW_HEIGHT + FOOTER_HEIGHT,
  });
  chart.setOption({
    animation: false,
    backgroundColor: '#ffffff',
    color: ['#8fa6bf'],
    title: { text: title, subtext: subtitle, left: 16, top: 12, textStyle: { fontSize: 18 } },
    grid: { left: LABEL_WIDTH, right: 60, top: HEADER_HEIGHT, bottom: FOOTER_HEIGHT },
    xAxis: {
      type: 'value',
      min: left,
      max: right,
      interval: 1,
      axisLabel: { formatter: (exponent: number) => formatRatio(2 ** exponent) },
      name: '←  worse          times better, logarithmic          better  →',
      nameLocation: 'middle',
      nameGap: 30,
    },
    yAxis: {
      type: 'category',
      inverse: true,
      data: bars.map(({ label }) => label),
      axisLine: { show: false },
      axisTick: { show: false },
      axisLabel: { width: LABEL_WIDTH - 24, overflow: 'truncate', interval: 0 },
    },
    series: {
      type: 'bar',
      barMaxWidth: 12,
      data: bars.map(({ value }) => ({
        value: exponentOf(value),
        label: {
          show: true,
          position: value < 1 ? 'left' : 'right',
          formatter: formatRatio(value),
          fontSize: 10,
          textBorderWidth: 0,
        },
      })),
      markLine: {
        silent: true,
        symbol: 'none',
        lineStyle: { color: '#333333', type: 'solid', width: 1 },
        label: { show: false },
        data: [{ xAxis: 0 }],
      },
    },
  });
  const svg = chart.renderToSVGString();
  chart.dispose();
  // An image cannot show the hover effects.
  return svg.replaceAll(/ (?:class|pointer-events|ecmeta_\w+)="[^"]*"|<style.*<\/style>\n/gs, '');
}
