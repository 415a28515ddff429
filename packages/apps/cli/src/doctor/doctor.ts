// `moldau doctor`: checks the connection to every broker step by step, then the health of the cluster. Each
// warning and failure includes advice.
//
//   bootstrap addresses ──DNS, TCP, TLS, first request──> authentication, metadata
//     ──> advertised addresses ──same steps──> partitions, storage, health reports, reads, clocks

import type { BrokerInfo, TopicInfo } from '@moldau/client/cluster';
import type { Address } from '@moldau/runtime';
import { type Command } from 'commander';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { explainError, usageFailure } from '../command/command-failure.ts';
import type { SaslConfig } from '../command/connection-options.ts';
import { EXIT } from '../command/exit-code.ts';
import { collect, parseAddress } from '../command/option-values.ts';
import { pluralize } from '../output/format.ts';
import type { View } from '../output/output.ts';
import type { Terminal, TextStyle } from '../output/terminal.ts';
import { isOffline } from '../topics/offline.ts';
import {
  checkAdvertisedAddress,
  checkClockSkew,
  checkDuplicateAddresses,
  checkHealth,
  checkPartitions,
  checkReads,
  checkStorage,
} from './cluster-checks.ts';
import { type CheckStatus, failure, type Finding, ok, skipped } from './finding.ts';
import { probeAddress } from './probe-address.ts';

/** Timeout for each connection step. */
const STEP_TIMEOUT_MS = 5000;
/** Maximum number of partitions whose highest timestamp is checked. */
const MAX_CLOCK_PARTITIONS = 100;

interface DoctorOptions {
  readonly data?: string;
  readonly repair?: readonly string[];
  readonly acceptDataLoss?: boolean;
}

export function addDoctor(parent: Command): void {
  clientCommand(parent, 'doctor')
    .description(
      'Check the connection to every broker (address, DNS, TCP, TLS, authentication) and the cluster ' +
        '(leaders, writes, health, reads, clocks, versions). With --data, check the files of a stopped broker ' +
        'instead. Each finding includes advice. Exits with 1 if a check fails.',
    )
    .option(
      '--data <dir>',
      "verify every record batch in a stopped broker's data directory and report lost offsets",
    )
    .option('--accept-data-loss', 'confirm that --repair permanently discards the unreadable records')
    .option(
      '--repair <partition>',
      'with --data: bring this partition (such as orders-0, or "all") back online without its lost ' +
        'offsets and move the corrupt files to quarantine/; may be repeated',
      collect,
    )
    .action(
      commandAction<DoctorOptions>(async (context, { data, repair = [], acceptDataLoss }) => {
        if (repair.length > 0 && acceptDataLoss !== true)
          throw usageFailure('--repair discards unreadable records.', 'Add --accept-data-loss to confirm.');
        if (data === undefined && repair.length > 0)
          throw usageFailure('--repair requires --data <dir>.', 'The broker must be stopped.');
        const findings =
          data === undefined
            ? await runChecks(context)
            : await (await import('./data-checks.ts')).checkDataDirectory(data, repair);
        await context.output.show(toView(findings, context.terminal));
        return findings.some(({ verdict }) => verdict === 'failure') ? EXIT.failed : EXIT.ok;
      }),
    );
}

async function runChecks(context: CommandContext): Promise<readonly Finding[]> {
  const { brokers, source, tls, sasl, timeout } = context.connection;
  const stepTimeoutMs = Math.min(timeout, STEP_TIMEOUT_MS);
  const security = `${tls === undefined ? 'no TLS' : 'TLS'}, ${sasl === undefined ? 'no SASL' : describeSasl(sasl)}`;
  const findings: Finding[] = [ok('config', `${brokers.join(', ')} from ${source}; ${security}`)];
  const bootstrap = brokers.map(parseAddress);
  const probes = await Promise.all(
    bootstrap.map(({ host, port }) => probeAddress(host, port, tls, stepTimeoutMs)),
  );
  for (const probe of probes) findings.push(...probe.findings);
  const tlsFailed = findings.some(({ check, verdict }) => verdict === 'failure' && check.startsWith('TLS'));
  if (tlsFailed || !probes.some(({ isKafka }) => isKafka)) {
    return [...findings, skipped('cluster', 'no broker is reachable')];
  }
  return [...findings, ...(await checkCluster(context, bootstrap, stepTimeoutMs))];
}

/**
 * Describes the SASL mechanism and user. OAUTHBEARER has no user name, because the token identifies the user.
 */
function describeSasl({ mechanism, username }: SaslConfig): string {
  return username === '' ? mechanism : `${mechanism} as ${username}`;
}

async function checkCluster(
  context: CommandContext,
  bootstrap: readonly Address[],
  stepTimeoutMs: number,
): Promise<readonly Finding[]> {
  const findings: Finding[] = [];
  const { sasl, tls } = context.connection;
  let topics: readonly TopicInfo[];
  let brokers: readonly BrokerInfo[];
  const check = sasl === undefined ? 'metadata' : 'authentication and metadata';
  try {
    const cluster = await context.cluster();
    topics = await cluster.allTopics(context.call);
    brokers = [...cluster.image.brokers.values()];
    findings.push(
      ok(
        check,
        `cluster ${cluster.image.clusterId ?? 'without an id'}, ${pluralize(brokers.length, 'broker')}, ${pluralize(topics.length, 'topic')}`,
      ),
    );
  } catch (error) {
    const { message, hint } = explainError(error);
    const fallbackAdvice =
      sasl === undefined
        ? 'If the broker requires authentication, pass --sasl and --sasl-user.'
        : 'Check --sasl, --sasl-user and the password.';
    return [failure(check, message, hint ?? fallbackAdvice)];
  }
  const hosts = bootstrap.map(({ host }) => host);
  findings.push(...checkDuplicateAddresses(brokers));
  const probedAddresses = new Set(bootstrap.map(({ host, port }) => `${host}:${port}`));
  for (const broker of brokers) {
    findings.push(checkAdvertisedAddress(broker, hosts));
    if (probedAddresses.has(`${broker.host}:${broker.port}`)) continue;
    findings.push(...(await probeAddress(broker.host, broker.port, tls, stepTimeoutMs)).findings);
  }
  const [storage, health, reads] = await Promise.all([
    checkLogDirs(context),
    checkHealthReports(context),
    checkReads(context, topics),
  ]);
  findings.push(
    ...checkPartitions(topics),
    ...storage,
    ...health,
    reads,
    // The clock check also has to read records. If reads fail, skip it, because it would just time out.
    reads.verdict === 'failure'
      ? skipped('clocks', 'records are not readable')
      : await checkClocks(context, topics),
    ...(await checkVersions(context)),
  );
  return findings;
}

/**
 * Checks the brokers' storage with DescribeLogDirs. A Moldau broker in cluster mode tests its write path when
 * it receives that request.
 */
async function checkLogDirs(context: CommandContext): Promise<readonly Finding[]> {
  const { logDirs } = await context.admin();
  const results = [...(await logDirs.describe('all', { ...context.call, partitions: [] }))];
  return checkStorage(
    results.map(({ item, value, error }) => ({
      broker: item,
      logDirs: value ?? [],
      error: error && explainError(error),
    })),
  );
}

/** Asks each Moldau process for its health report, which covers the connections between the brokers. */
async function checkHealthReports(context: CommandContext): Promise<readonly Finding[]> {
  const { describeActivity } = await import('@moldau/client/admin');
  const sections = { includeProcess: true, waitForProbes: true };
  const results = await describeActivity(await context.cluster(), sections, context.call);
  return checkHealth(
    Array.from(results, ({ item, value, error }) => ({
      broker: item,
      problems: value?.process?.problems,
      error: error && explainError(error),
    })),
  );
}

async function checkClocks(context: CommandContext, topics: readonly TopicInfo[]): Promise<Finding> {
  const offsetSpecs = topics
    .filter(({ internal }) => !internal)
    .flatMap(({ name, partitions }) =>
      partitions
        .filter((each) => each.leader >= 0 && !isOffline(each))
        .map(({ partition }) => ({ topic: name, partition, at: 'max-timestamp' as const })),
    )
    .slice(0, MAX_CLOCK_PARTITIONS);
  try {
    const results = await (await context.admin()).offsets.list(offsetSpecs, context.call);
    let newest: { topic: string; timestamp: number } | undefined;
    for (const { item, value } of results) {
      if (value !== undefined && value.timestamp > (newest?.timestamp ?? -1))
        newest = { topic: item.topic, timestamp: value.timestamp };
    }
    return checkClockSkew(newest, Date.now());
  } catch (error) {
    const { code, message } = explainError(error);
    const unsupported = code === 'UNSUPPORTED_BY_BROKER';
    return skipped('clocks', unsupported ? 'this check requires Kafka 3.0 or newer' : message);
  }
}

async function checkVersions(context: CommandContext): Promise<readonly Finding[]> {
  try {
    const features = await (await context.admin()).cluster.features(context.call);
    const text = features.map(({ name, level }) => `${name} ${level}`).join(', ');
    return [ok('versions', text === '' ? 'no features reported: a ZooKeeper-based Kafka' : text)];
  } catch (error) {
    return [skipped('versions', explainError(error).message)];
  }
}

const MARKS: Readonly<Record<CheckStatus, readonly [string, TextStyle]>> = {
  ok: ['✓', 'green'],
  warning: ['!', 'yellow'],
  failure: ['✗', 'red'],
  skipped: ['-', 'dim'],
};

function toView(findings: readonly Finding[], terminal: Terminal): View {
  const width = Math.max(...findings.map(({ check }) => check.length));
  const lines = findings.map(({ check, verdict, detail, advice }) => {
    const [mark, style] = MARKS[verdict];
    const line = `${terminal.style(style, mark)} ${check.padEnd(width)}  ${detail}`;
    return advice === undefined
      ? line
      : `${line}\n  ${' '.repeat(width)}  ${terminal.style('bold', '→')} ${advice}`;
  });
  const count = (verdict: CheckStatus): number => findings.filter((each) => each.verdict === verdict).length;
  const failures = count('failure');
  const warnings = count('warning');
  const successSummary =
    count('skipped') === 0 ? 'All checks passed.' : 'No problem found, but some checks were skipped.';
  const summary =
    failures + warnings === 0 ? successSummary : `${failures} failed, ${warnings} with warnings.`;
  return { data: findings, tables: [[...lines, '', summary].join('\n')] };
}
