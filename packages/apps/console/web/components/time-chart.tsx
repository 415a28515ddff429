// A line chart over time.
import { useComputedColorScheme } from '@mantine/core';
import { useElementSize, useMergedRef } from '@mantine/hooks';
import { useEffect, useRef } from 'react';
import UPlot from 'uplot';
import { defineMessages, locale } from '../i18n/locale.ts';

const t = defineMessages({ en: { time: 'Time' }, ko: { time: '시각' } });

const withSeconds = new Intl.DateTimeFormat(locale, {
  hour: '2-digit',
  minute: '2-digit',
  second: '2-digit',
  hourCycle: 'h23',
});
const withMinutes = new Intl.DateTimeFormat(locale, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23' });

interface TimeChartProps {
  /** The chart's accessible name. */
  readonly label: string;
  /** The times of the points, in milliseconds since the epoch, ascending. */
  readonly times: readonly number[];
  /** At most five series, each with one value per time. Null leaves a gap. */
  readonly series: readonly { readonly label: string; readonly values: readonly (number | null)[] }[];
  readonly format: (value: number | null | undefined) => string;
  readonly height?: number;
}

export function TimeChart({ label, times, series, format, height = 170 }: TimeChartProps) {
  const { ref: sizeRef, width } = useElementSize<HTMLDivElement>();
  const ref = useRef<HTMLDivElement>(null);
  const colorScheme = useComputedColorScheme();
  const chart = useRef<UPlot>(undefined);
  const labels = series.map((line) => line.label).join('\n');

  useEffect(() => {
    if (ref.current === null || width === 0) return undefined;
    // A canvas cannot use CSS variables.
    const style = getComputedStyle(ref.current);
    const color = (name: string): string => style.getPropertyValue(name);
    const axis = {
      stroke: color('--mantine-color-dimmed'),
      font: `11px ${style.fontFamily}`,
      ticks: { show: false },
    };
    const options: UPlot.Options = {
      width,
      height,
      ms: 1,
      cursor: { y: false, drag: { x: false, y: false } },
      scales: { y: { range: (_, _min, max) => [0, max > 0 ? max * 1.1 : 1] } },
      axes: [
        {
          ...axis,
          size: 28,
          space: 80,
          grid: { show: false },
          values: (_, splits, _axis, _space, step) =>
            splits.map((time) => (step < 60_000 ? withSeconds : withMinutes).format(time)),
        },
        {
          ...axis,
          size: 72,
          space: 36,
          grid: { stroke: color('--line'), width: 1 },
          values: (_, splits) => splits.map(format),
        },
      ],
      series: [
        // Without the cursor, the legend shows the latest point.
        { label: t.time, value: (plot, time) => withSeconds.format(time ?? plot.data[0].at(-1)) },
        ...labels.split('\n').map((name, index): UPlot.Series => ({
          label: name,
          stroke: color(`--series-${index + 1}`),
          fill: `${color(`--series-${index + 1}`)}1a`,
          width: 2,
          points: { show: false, size: 6, filter: (plot, line) => findIsolated(plot.data[line] ?? []) },
          value: (plot, value, line, point) => format(point === null ? plot.data[line]?.at(-1) : value),
        })),
      ],
    };
    const plot = new UPlot(options, [[], ...labels.split('\n').map(() => [])], ref.current);
    chart.current = plot;
    return () => plot.destroy();
  }, [width, height, labels, format, colorScheme]);

  useEffect(() => {
    chart.current?.setData([[...times], ...series.map(({ values }) => [...values])]);
  });

  const latest = series.map((line) => `${line.label} ${format(line.values.at(-1))}`).join(', ');
  return (
    <div
      ref={useMergedRef(ref, sizeRef)}
      role="img"
      aria-label={`${label}: ${latest}`}
      style={{ minHeight: height + 28, overflow: 'hidden' }}
    />
  );
}

/** Returns the indexes of the values between two gaps. A line does not show them, so they need a dot. */
export function findIsolated(values: ArrayLike<number | null | undefined>): number[] {
  const isPresent = Array.from(values, (value) => typeof value === 'number');
  return isPresent.flatMap((present, index) =>
    present && !isPresent[index - 1] && !isPresent[index + 1] ? [index] : [],
  );
}
