// Renders the figures of the README and of the results page from the report of `npm run bench -- broker`.
// Each `…_SECTIONS` object maps the section names of one page to their renderers.
//
// Invariant: a figure that the report lacks is an error, so a page never keeps the figure of another run.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Metric, metricName } from '../bench/measurement.ts';
import type { SystemName } from '../bench/systems/system.ts';
import { markdownTable } from './replace-section.ts';

type Sections = Readonly<Record<string, () => string>>;

/** One line of a table. `row` and `metric` select a line of the report. */
type Line = readonly [title: string, row: string, metric: Metric];

/** The heading of a table's column, and the report's column: a system, or the ratio of two. */
type Column = readonly [title: string, source: SystemName | `${SystemName} / ${SystemName}`];

const REPORT = join(import.meta.dirname, '../bench/results/broker.md');
const SIGNIFICANT_DIGITS = 3;

/** The README's lines, with their English and Korean titles. */
const HEADLINES = [
  ['Idle memory, MB', '유휴 메모리(MB)', 'idle-memory', 'idleMegabytes'],
  ['Writes per second, from a Java producer', 'Java 프로듀서의 초당 쓰기', 'java', 'recordsPerSecond'],
  ['The same with TLS', 'TLS를 쓰는 Java 프로듀서의 초당 쓰기', 'tls-produce', 'recordsPerSecond'],
  ['Reads per second, with librdkafka', 'librdkafka의 초당 읽기', 'consume', 'recordsPerSecond'],
  [
    'Reads per second with TLS, from a Java consumer',
    'TLS를 쓰는 Java 컨슈머의 초당 읽기',
    'tls-replay',
    'recordsPerSecond',
  ],
  [
    'Median time to confirm one write, ms',
    '쓰기 한 건의 응답 시간(중앙값, ms)',
    'awaiting-1',
    'acknowledgedP50',
  ],
] as const;

export const README_SECTIONS: Sections = {
  figures: () =>
    figureTable(
      readReport(),
      HEADLINES.map(([title, , row, metric]) => [title, row, metric]),
      [
        ['Moldau', 'moldau'],
        ['Apache Kafka', 'kafka'],
        ['Kafka, if it waits for the disk', 'kafka-fsync'],
      ],
    ),
};

export const KOREAN_README_SECTIONS: Sections = {
  figures: () =>
    figureTable(
      readReport(),
      HEADLINES.map(([, title, row, metric]) => [title, row, metric]),
      [
        ['Moldau', 'moldau'],
        ['Apache Kafka', 'kafka'],
        ['디스크 기록을 기다리는 Kafka', 'kafka-fsync'],
      ],
    ),
};

export const PERFORMANCE_SECTIONS: Sections = {
  machine: () => /^Machine: (?:.+\n)+/m.exec(readReport())![0],
  'single node': () =>
    figureTable(
      readReport(),
      [
        ["Java's default producer, 12 partitions, records/s", 'java', 'recordsPerSecond'],
        ['The same, CPU seconds per GB', 'java', 'cpuSecondsPerGb'],
        ["Java's default producer with TLS, records/s", 'tls-produce', 'recordsPerSecond'],
        ['The same, CPU seconds per GB', 'tls-produce', 'cpuSecondsPerGb'],
        ['One client that awaits each record of 300 B, p50 in ms', 'awaiting-1', 'acknowledgedP50'],
        ['64 such clients with TLS, records/s', 'tls-awaiting-64', 'recordsPerSecond'],
        ['The same, p99 in ms', 'tls-awaiting-64', 'acknowledgedP99'],
        ['The same, CPU µs per record', 'tls-awaiting-64', 'cpuMicrosPerRecord'],
        ['The same, memory in MB', 'tls-awaiting-64', 'residentMegabytes'],
        ["librdkafka's consumer, one partition, records/s", 'consume', 'recordsPerSecond'],
        ['The same, CPU seconds per GB', 'consume', 'cpuSecondsPerGb'],
        ["Java's consumer with TLS, 12 partitions, records/s", 'tls-replay', 'recordsPerSecond'],
        ['Idle memory with `npm start`, MB', 'idle-memory', 'idleMegabytes'],
      ],
      [
        ['Moldau', 'moldau'],
        ['Kafka', 'kafka'],
        ['Moldau / Kafka', 'moldau / kafka'],
        ['Kafka with fsync', 'kafka-fsync'],
      ],
    ),
};

/**
 * Returns a table of a report's figures. A system has its rounded median, and a ratio keeps its interval.
 * @throws Error if the report has no figure for the first column of a line
 */
export function figureTable(report: string, lines: readonly Line[], columns: readonly Column[]): string {
  const records = readTables(report);
  const cells = ([title, row, metric]: Line): string[] => {
    const matches = records.filter((each) => each['row'] === row && each['metric'] === metricName(metric));
    const figures = columns.map(([, source]) => {
      const text = matches.find((each) => source in each)?.[source] ?? '';
      return text === '' || source.includes('/') ? text : roundMedian(text);
    });
    if (figures[0] === '')
      throw new Error(`the report has no "${metricName(metric)}" in the row ${row}. Measure that row.`);
    return [title, ...figures];
  };
  return markdownTable(['', ...columns.map(([title]) => title)], lines.map(cells));
}

const readReport = (): string => readFileSync(REPORT, 'utf8');

/** Returns each line of each table, as its cells by their headings. */
function readTables(page: string): Record<string, string>[] {
  return (page.match(/(?:^\|.*\n)+/gm) ?? []).flatMap((table) => {
    const [headings = [], , ...lines] = table
      .trim()
      .split('\n')
      .map((line) =>
        line
          .split('|')
          .slice(1, -1)
          .map((cell) => cell.trim()),
      );
    return lines.map((cells) => Object.fromEntries(headings.map((heading, at) => [heading, cells[at]!])));
  });
}

/** Turns `142,993 (130,120 to 150,007)` into `143,000`. */
function roundMedian(text: string): string {
  const median = Number.parseFloat(text.replaceAll(',', ''));
  return median.toLocaleString('en', { maximumSignificantDigits: SIGNIFICANT_DIGITS });
}
