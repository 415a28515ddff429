// Writes the report and the chart of `npm run bench -- broker`.
//
// Invariant: the report's command names the rows and systems that it has, also after an interrupted run or
// `--update`.
import { drawBars } from '../chart.ts';
import { type Machine, NOISY_CORES } from '../machine.ts';
import { type Failure, median, type Metric, metricName, METRICS, type Sample } from '../measurement.ts';
import { SYSTEMS } from '../options.ts';
import { describeRatio, pairedRatio } from '../paired/paired-ratio.ts';
import { number, page, table, writeReport } from '../report.ts';
import { isCluster, type SystemName } from '../systems/system.ts';
import { CLUSTER_ROWS } from './cluster-rows.ts';
import type { Row } from './session.ts';
import { SINGLE_NODE_ROWS } from './single-node-rows.ts';

/** The result of a run, as stored in its .json file. */
export interface RunResult {
  readonly rounds: number;
  /** 1 for the full workload. */
  readonly scale: number;
  readonly machine: Machine;
  readonly systems: readonly { readonly name: SystemName; readonly title: string }[];
  readonly samples: readonly Sample[];
  readonly failures: readonly Failure[];
  /** Cores that other programs used just before each topology started. */
  readonly otherWork: readonly number[];
}

type Pair = readonly [subject: SystemName, base: SystemName];

interface Topology {
  readonly title: string;
  readonly rows: readonly Row[];
  readonly isCluster: boolean;
}

const TOPOLOGIES: readonly Topology[] = [
  { title: 'Single node', rows: SINGLE_NODE_ROWS, isCluster: false },
  { title: 'Three brokers', rows: CLUSTER_ROWS, isCluster: true },
];

export const DEFAULT_ROUNDS = 5;
const ROWS = TOPOLOGIES.flatMap(({ rows }) => rows);
export const ROW_IDS = [...new Set(ROWS.map(({ id }) => id))];

/** The metrics that a bare loop measured. All others describe a system. */
const LIMITS: readonly Metric[] = [
  'limitRecordsPerSecond',
  'syncMs',
  'postgresCommitMs',
  'objectCommitMs',
  'bareRecordsPerSecond',
  'rawGetMegabytesPerSecond',
  'rawPutMegabytesPerSecond',
  'bareP50',
  'bareP99',
  'bareCallP99',
  'bareNodeMegabytes',
];
const CORES: readonly Metric[] = ['serverCore', 'loadCore'];
/** The metrics that have a ratio. The others only explain a result. */
const COMPARED = (Object.keys(METRICS) as Metric[]).filter(
  (metric) => ![...CORES, 'compilerCore'].includes(metric),
);

/** The systems whose ratios the report shows. */
const PAIRS: readonly Pair[] = [
  ['moldau', 'kafka'],
  ['moldau', 'kafka-fsync'],
  ['moldau-os', 'kafka'],
  ['moldau', 'moldau-before'],
  ['moldau-cluster', 'kafka-cluster'],
  ['moldau-cluster', 'moldau-before-cluster'],
];

const METHOD =
  'The systems of a topology are started once, and take turns. Each first repeats the load of a row until ' +
  'its rate is stable and the JIT compilers are idle. The rounds of the systems then alternate. A ratio is the ' +
  'median of the ratios in each round, with its 95% confidence interval. ' +
  'Values are medians, with the range of the rounds in parentheses. All server processes, including ' +
  'PostgreSQL, its standby, the object store and the proxies, are pinned to one core. The clients are pinned ' +
  'to another. Records are 1,024 bytes unless a row says otherwise, and MB, GB and TB are powers of ten. ' +
  '[The benchmark guide](../README.md#the-broker) defines each row and each limit.';

/** Returns the path of the report. */
export function writeBrokerReport(result: RunResult, out: string | undefined): string {
  const svg = drawChart(result);
  const failures = result.failures.map(
    ({ scenario, system, round, reason }) => `- ${scenario}, ${system}, round ${round}: ${reason}`,
  );
  const body = page(
    introduction(result),
    svg === undefined ? '' : '![Moldau compared with Kafka](broker.svg)',
    ...TOPOLOGIES.map((topology) => topologySection(result, topology)),
    failures.length === 0 ? '' : `## Failures\n\n${failures.join('\n')}`,
    `## Method\n\n${METHOD}`,
  );
  const run = { name: 'broker', args: flagsOf(result), machine: result.machine };
  return writeReport(out, run, { title: 'The broker beside Kafka', body, json: result, svg });
}

/** Returns the flags that measure what the result has. */
function flagsOf({ samples, failures, rounds, scale }: RunResult): string[] {
  const measured = [...samples, ...failures.map(({ scenario, system }) => ({ row: scenario, system }))];
  const choose = (flag: string, all: readonly string[], key: 'row' | 'system'): string[] => {
    const chosen = all.filter((name) => measured.some((each) => each[key] === name));
    return chosen.length === all.length ? [] : [flag, chosen.join()];
  };
  return [
    ...choose('--rows', ROW_IDS, 'row'),
    ...choose('--systems', SYSTEMS, 'system'),
    ...(measured.some(({ system }) => system.includes('before')) ? ['--before', 'DIR'] : []),
    ...(rounds === DEFAULT_ROUNDS ? [] : ['--rounds', String(rounds)]),
    ...(scale === 1 ? [] : ['--scale', String(scale)]),
  ];
}

function introduction({ rounds, scale, systems, samples, otherWork }: RunResult): string {
  const measured = systems.filter(({ name }) => samples.some(({ system }) => system === name));
  const busiest = Math.max(0, ...otherWork);
  return page(
    `${rounds} ${rounds === 1 ? 'round' : 'rounds'}${scale < 1 ? ' of a smoke test, which is not a result' : ''}. ` +
      `Other programs used at most ${number(busiest, 2)} cores just before the systems started.` +
      (busiest > NOISY_CORES ? ' **The machine was busy, so the results are unreliable.**' : ''),
    measured.map(({ name, title }) => `- ${name}: ${title}`).join('\n'),
  ).trim();
}

/** Draws the ratios to Kafka with its default configs. */
function drawChart(result: RunResult): string | undefined {
  const bars = TOPOLOGIES.flatMap((topology) => {
    const pair = topology.isCluster
      ? (['moldau-cluster', 'kafka-cluster'] as const)
      : (['moldau', 'kafka'] as const);
    return topology.rows.flatMap(({ id, title }) =>
      COMPARED.flatMap((metric) => {
        const ratios = ratiosOf(result, id, metric, pair);
        if (ratios.length === 0) return [];
        const label = `${topology.title}: ${title.replaceAll('`', '')}\n${metricName(metric)}`;
        return [{ label, value: METRICS[metric].better === 'higher' ? median(ratios) : 1 / median(ratios) }];
      }),
    );
  });
  if (bars.length === 0) return undefined;
  return drawBars({
    title: 'How many times better Moldau is than Kafka',
    subtitle:
      `Medians of ${result.rounds} rounds. Moldau syncs every write, and Kafka does not. ` +
      "Moldau's cluster: object store +50 ms, PostgreSQL +2 ms.",
    bars,
  });
}

/** Returns the value of each round. */
function valuesOf({ samples }: RunResult, row: string, metric: Metric, system: SystemName): number[] {
  return samples
    .filter((sample) => sample.row === row && sample.metric === metric && sample.system === system)
    .map(({ value }) => value);
}

/** Returns the ratio of each round. */
function ratiosOf(result: RunResult, row: string, metric: Metric, [subject, base]: Pair): number[] {
  const bases = valuesOf(result, row, metric, base);
  const values = valuesOf(result, row, metric, subject).slice(0, bases.length);
  return values.map((value, round) => value / bases[round]!).filter(Number.isFinite);
}

function medianOf(result: RunResult, row: string, metric: Metric, system: SystemName) {
  const values = valuesOf(result, row, metric, system);
  return values.length === 0 ? undefined : median(values);
}

const format = (metric: Metric, value: number | undefined): string =>
  value === undefined ? '' : number(value, METRICS[metric].digits);

function withRange(result: RunResult, row: string, metric: Metric, system: SystemName): string {
  const values = valuesOf(result, row, metric, system);
  const text = format(metric, medianOf(result, row, metric, system));
  if (values.length < 2) return text;
  return `${text} (${format(metric, Math.min(...values))} to ${format(metric, Math.max(...values))})`;
}

/** Returns '' if there are no lines. The header follows the columns `row` and `workload`. */
function section(title: string, header: readonly string[], lines: readonly (readonly string[])[]): string {
  return lines.length === 0 ? '' : `### ${title}\n\n${table(['row', 'workload', ...header], lines)}`;
}

function limitsTable(result: RunResult, rows: readonly Row[], systems: readonly SystemName[]): string {
  const lines = rows.flatMap(({ id, title }) =>
    systems.flatMap((system) => {
      const limits = LIMITS.flatMap((metric) => {
        const value = medianOf(result, id, metric, system);
        const { title: name, unit } = METRICS[metric];
        return value === undefined ? [] : [`${name} ${format(metric, value)} ${unit}`];
      });
      const cores = CORES.map((metric) => format(metric, medianOf(result, id, metric, system)));
      return limits.length === 0 && cores[0] === '' ? [] : [[id, title, system, ...cores, limits.join('; ')]];
    }),
  );
  return section('Limits and core utilization', ['system', ...CORES.map(metricName), 'limits'], lines);
}

function ratiosTable(result: RunResult, rows: readonly Row[], systems: readonly SystemName[]): string {
  const pairs = PAIRS.filter((pair) => pair.every((system) => systems.includes(system)));
  const lines = rows.flatMap(({ id, title }) =>
    COMPARED.flatMap((metric) => {
      const cells = pairs.map((pair) => {
        const ratios = ratiosOf(result, id, metric, pair);
        if (ratios.length === 0) return '';
        return ratios.length === 1 ? ratios[0]!.toFixed(2) : describeRatio(pairedRatio(ratios));
      });
      return cells.every((cell) => cell === '') ? [] : [[id, title, metricName(metric), ...cells]];
    }),
  );
  return section('Ratios', ['metric', ...pairs.map((pair) => pair.join(' / '))], lines);
}

function topologySection(result: RunResult, topology: Topology): string {
  const systems = result.systems.map(({ name }) => name).filter((n) => isCluster(n) === topology.isCluster);
  const metrics = (Object.keys(METRICS) as Metric[]).filter((metric) => !CORES.includes(metric));
  const measurements = topology.rows.flatMap(({ id, title }) =>
    metrics.flatMap((metric) => {
      const values = systems.map((system) => withRange(result, id, metric, system));
      return values.every((text) => text === '') ? [] : [[id, title, metricName(metric), ...values]];
    }),
  );
  if (measurements.length === 0) return '';
  return page(
    `## ${topology.title}`,
    section('Measurements', ['metric', ...systems], measurements),
    ratiosTable(result, topology.rows, systems),
    limitsTable(result, topology.rows, systems),
  ).trim();
}
