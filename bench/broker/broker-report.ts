// Renders the report and the chart of `npm run bench -- broker`.
import { drawBars } from '../chart.ts';
import { median, type Metric, METRICS } from '../measurement.ts';
import { describeRatio, pairedRatio } from '../paired/paired-ratio.ts';
import { failuresSection, introduction, number, page, type RunResult, table } from '../report.ts';
import { isCluster, type SystemName } from '../systems/system.ts';
import { CLUSTER_ROWS } from './cluster-rows.ts';
import type { Row } from './session.ts';
import { SINGLE_NODE_ROWS } from './single-node-rows.ts';
import { advantage, evaluateTargets, valuesOf, type Verdict } from './targets.ts';

interface Topology {
  readonly title: string;
  readonly rows: readonly Row[];
  readonly isCluster: boolean;
}

const TOPOLOGIES: readonly Topology[] = [
  { title: 'Single node', rows: SINGLE_NODE_ROWS, isCluster: false },
  { title: 'Three brokers', rows: CLUSTER_ROWS, isCluster: true },
];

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
const COLORS = { kafka: '#8fa6bf', met: '#2e8540', missed: '#c8372d' } as const;

const VARIANTS: Partial<Record<SystemName, string>> = {
  'moldau-loopback': ', on loopback',
  'moldau-os': ', without fsync',
};
/** The systems whose ratios the report shows. */
const PAIRS: readonly (readonly [subject: SystemName, base: SystemName])[] = [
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

const metricName = (metric: Metric): string => `${METRICS[metric].title}, ${METRICS[metric].unit}`;
const titleOf = (id: string): string =>
  TOPOLOGIES.flatMap(({ rows }) => rows).find((row) => row.id === id)?.title ?? id;

export function brokerReport(result: RunResult, note: string, chartFile: string | undefined): string {
  return page(
    introduction(result),
    `**${tally(result)}.**`,
    chartFile === undefined ? '' : `![Moldau compared with Kafka and with its targets](${chartFile})`,
    note.trim(),
    ...TOPOLOGIES.map((topology) => topologySection(result, topology)),
    failuresSection(result),
    `## Method\n\n${METHOD}`,
  );
}

/** Draws each target's measurement relative to Kafka and relative to the target. */
export function brokerChart(result: RunResult): string | undefined {
  const verdicts = evaluateTargets(result.samples).filter(({ bound }) => bound !== undefined);
  if (verdicts.length === 0) return undefined;
  const toKafka = verdicts.map(({ target: { row, metric, system }, value }) => {
    const peer = result.systems.find(({ name }) => name === (isCluster(system) ? 'kafka-cluster' : 'kafka'));
    const base = peer === undefined ? undefined : medianOf(result, row, metric, peer.name);
    return base === undefined ? undefined : advantage(metric, value, base);
  });
  const toTarget = verdicts.map(({ target, value, bound }) => advantage(target.metric, value, bound!.value));
  const withOutcome = (outcome: Verdict['outcome']) =>
    toTarget.map((value, index) => (verdicts[index]!.outcome === outcome ? value : undefined));
  return drawBars({
    title: 'How many times better Moldau is than Kafka and than its targets',
    subtitle:
      `${result.date}, ${tally(result)}, medians of ${result.rounds} rounds. ` +
      'Cluster: object store +50 ms, PostgreSQL +2 ms, unless on loopback.',
    labels: verdicts.map((verdict) => {
      const { metric, system } = verdict.target;
      const { title, unit } = METRICS[metric];
      const where = isCluster(system) ? 'Cluster' : 'Single node';
      return `${where}: ${workload(verdict).replaceAll('`', '')}\n${title}: ${format(metric, verdict.value)} ${unit}`;
    }),
    series: [
      { name: 'than Kafka', color: COLORS.kafka, values: toKafka },
      { name: 'than the target (met)', color: COLORS.met, values: withOutcome('met'), lane: 'target' },
      {
        name: 'than the target (missed)',
        color: COLORS.missed,
        values: withOutcome('missed'),
        lane: 'target',
      },
    ],
  });
}

function medianOf({ samples }: RunResult, row: string, metric: Metric, system: SystemName) {
  const values = valuesOf(samples, { row, metric, system });
  return values.length === 0 ? undefined : median(values);
}

const format = (metric: Metric, value: number | undefined): string =>
  value === undefined ? '' : number(value, METRICS[metric].digits);

function withRange(result: RunResult, row: string, metric: Metric, system: SystemName): string {
  const values = valuesOf(result.samples, { row, metric, system });
  const text = format(metric, medianOf(result, row, metric, system));
  if (values.length < 2) return text;
  return `${text} (${format(metric, Math.min(...values))} to ${format(metric, Math.max(...values))})`;
}

function targetText({ target: { metric }, bound }: Verdict): string {
  if (bound === undefined) return '';
  const text = `${METRICS[metric].better === 'higher' ? '≥' : '≤'} ${format(metric, bound.value)}`;
  return bound.text === '' ? text : `${text} (${bound.text})`;
}

function outcomeText({ outcome, roundsDisagree }: Verdict): string {
  if (outcome === 'unknown') return 'needs another row or system';
  return `${outcome === 'met' ? 'met' : '**missed**'}${roundsDisagree ? ', rounds disagree' : ''}`;
}

const workload = ({ target }: Verdict): string => `${titleOf(target.row)}${VARIANTS[target.system] ?? ''}`;

/** Returns '' if there are no rows. */
function systemsTable(
  title: string,
  columns: { before: readonly string[]; systems: readonly string[]; after?: readonly string[] },
  rows: readonly (readonly string[])[],
): string {
  const { before, systems, after = [] } = columns;
  const header = [...before, ...systems, ...after];
  return rows.length === 0 ? '' : `### ${title}\n\n${table(header, rows)}`;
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
      return limits.length === 0 && cores[0] === '' ? [] : [[title, system, ...cores, limits.join('; ')]];
    }),
  );
  const columns = { before: ['workload', 'system'], systems: CORES.map(metricName), after: ['limits'] };
  return systemsTable('Limits and core utilization', columns, lines);
}

function ratiosTable({ samples }: RunResult, rows: readonly Row[], systems: readonly SystemName[]): string {
  const pairs = PAIRS.filter((pair) => pair.every((system) => systems.includes(system)));
  const metrics = (Object.keys(METRICS) as Metric[]).filter(
    (metric) => ![...CORES, 'compilerCore'].includes(metric),
  );
  const lines = rows.flatMap(({ id: row, title }) =>
    metrics.flatMap((metric) => {
      const cells = pairs.map(([subject, base]) => {
        const bases = valuesOf(samples, { row, metric, system: base });
        const values = valuesOf(samples, { row, metric, system: subject }).slice(0, bases.length);
        const ratios = values.map((value, round) => value / bases[round]!).filter(Number.isFinite);
        if (ratios.length === 0) return '';
        return ratios.length === 1 ? ratios[0]!.toFixed(2) : describeRatio(pairedRatio(ratios));
      });
      return cells.every((cell) => cell === '') ? [] : [[title, metricName(metric), ...cells]];
    }),
  );
  return systemsTable(
    'Ratios',
    { before: ['workload', 'metric'], systems: pairs.map((pair) => pair.join(' / ')) },
    lines,
  );
}

function topologySection(result: RunResult, topology: Topology): string {
  const systems = result.systems.map(({ name }) => name).filter((n) => isCluster(n) === topology.isCluster);
  const verdicts = evaluateTargets(result.samples).filter(({ target }) => systems.includes(target.system));
  const targets = verdicts.map((verdict) => {
    const { row, metric, system: subject } = verdict.target;
    const values = systems.map((system) => {
      const text = format(metric, medianOf(result, row, metric, system));
      return system === subject ? `**${text}**` : text;
    });
    return [workload(verdict), metricName(metric), ...values, targetText(verdict), outcomeText(verdict)];
  });
  const metrics = (Object.keys(METRICS) as Metric[]).filter((metric) => !CORES.includes(metric));
  const measurements = topology.rows.flatMap(({ id, title }) =>
    metrics.flatMap((metric) => {
      const values = systems.map((system) => withRange(result, id, metric, system));
      return values.every((text) => text === '') ? [] : [[title, metricName(metric), ...values]];
    }),
  );
  if (measurements.length === 0) return '';
  const columns = { before: ['workload', 'metric'], systems };
  const parts = [
    `## ${topology.title}`,
    systemsTable('Targets', { ...columns, after: ['target', 'result'] }, targets),
    ratiosTable(result, topology.rows, systems),
    limitsTable(result, topology.rows, systems),
    systemsTable('All measurements', columns, measurements),
  ];
  return parts.filter((part) => part !== '').join('\n\n');
}

function tally(result: RunResult): string {
  const decided = evaluateTargets(result.samples).filter(({ outcome }) => outcome !== 'unknown');
  return `${decided.filter(({ outcome }) => outcome === 'met').length} of ${decided.length} targets met`;
}
