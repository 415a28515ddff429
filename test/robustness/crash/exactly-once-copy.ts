// Exactly-once copy test. Two transactional copiers in one group use third-party clients to copy a topic.
// They abort transactions at random while the broker is repeatedly killed. A read_committed consumer must see
// each record exactly once, in partition order.
//
//   in (6 partitions) --> copier, the official Java client (transactions version 2) --> out, same partition
//                     \-> copier, librdkafka (transactions version 1) -----------------/
import { join } from 'node:path';
import { SeededRandom } from '@moldau/runtime/simulated';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { installConfluentKafka } from '../../compatibility/interop/clients/libraries.ts';
import { JavaPrograms } from './java-programs.ts';
import { killDuringWork, Progress } from './kill-during-work.ts';
import {
  startBrokerUnderTest,
  type BrokerUnderTestOptions,
  type BrokerUnderTest,
} from '../../harness/broker-under-test.ts';
import { TopicTool, type ReadRecord, type TopicRecord } from './topic-tool.ts';

const PARTITIONS = 6;
const KINDS = ['java', 'librdkafka'] as const;
export type CopierKind = (typeof KINDS)[number];

/** Timeout for any step. The clients' own timeouts are up to one minute. */
const TIMEOUT_S = 150;

export interface CopyOptions {
  readonly records: number;
  readonly kills: number;
  readonly copiers: readonly CopierKind[];
  readonly seed: number;
  readonly broker: BrokerUnderTestOptions;
  readonly print: (line: string) => void;
}

export interface CopyResult {
  readonly violations: readonly string[];
  /** A human-readable summary of the run. */
  readonly summary: string;
}

export function parseCopierKinds(text: string): CopierKind[] {
  return text.split(',').map((name) => {
    const kind = KINDS.find((one) => one === name);
    if (kind === undefined) throw new Error(`unknown copier ${name}: expected ${KINDS.join(' or ')}`);
    return kind;
  });
}

/** @throws MissingToolError if Java or Python is not installed */
export async function runExactlyOnceCopy(options: CopyOptions): Promise<CopyResult> {
  const programs = await JavaPrograms.install('java-client');
  const python = options.copiers.includes('librdkafka') ? await installConfluentKafka() : '';
  const broker = await startBrokerUnderTest(options.broker);
  try {
    return await copy(options, broker, programs, python);
  } finally {
    await broker.stop();
  }
}

async function copy(
  options: CopyOptions,
  broker: BrokerUnderTest,
  programs: JavaPrograms,
  python: string,
): Promise<CopyResult> {
  const { print, records, seed } = options;
  const startedAt = performance.now();
  const tool = new TopicTool(programs, broker.bootstrap);
  const name = `copy-${process.pid}-${Date.now()}`;
  const [from, to, group] = [`${name}-in`, `${name}-out`, name];
  for (const topic of [from, to]) await tool.create(topic, PARTITIONS);
  await tool.write(from, inputRecords(records));

  const progress = new Progress(records);
  const copiers = options.copiers.map((kind, index) => {
    const args = [broker.bootstrap, group, from, to, String(seed + index)];
    const command =
      kind === 'java'
        ? programs.command('Copier', args)
        : [python, join(import.meta.dirname, 'python', 'copier.py'), ...args];
    return new ProgramProcess({
      name: `copier ${index + 1} (${kind})`,
      command,
      onLine: (line) => progress.add(Number(/^COPIED (\d+)$/.exec(line)?.[1] ?? 0)),
      onFailure: (error) => progress.fail(error),
    });
  });
  let slowestMs = 0;
  try {
    if (broker.process !== undefined) {
      slowestMs = await killDuringWork({
        broker: broker.process,
        kills: options.kills,
        progress,
        random: new SeededRandom(seed),
        print,
        timeoutMs: TIMEOUT_S * 1000,
      });
    }
    await tool.awaitGroup(group, from, TIMEOUT_S);
    for (const copier of copiers) {
      const exit = await copier.stop();
      print(`  ${copier.name} ${exit}: ${copier.lastLine}${formatFailures(copier)}`);
    }
  } catch (error) {
    for (const copier of copiers) print(`  ${copier.name}: ${copier.log.slice(-1500)}`);
    throw error;
  } finally {
    await Promise.all(copiers.map((copier) => copier.kill()));
  }
  const out = await tool.read(to, records, TIMEOUT_S);
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
  const kills = broker.process === undefined ? 0 : options.kills;
  return {
    violations: findViolations(out, records),
    summary: `${kills} kills, ${records} records in, ${out.length} out (${formatCounts(out)}), slowest start ${slowestMs.toFixed(0)} ms, ${seconds} s`,
  };
}

function inputRecords(count: number): TopicRecord[] {
  const now = Date.now();
  return Array.from({ length: count }, (_, index) => {
    const key = String(Math.floor(index / PARTITIONS));
    return { partition: index % PARTITIONS, timestamp: now, key, value: 'x'.repeat((index * 37) % 100) };
  });
}

/** Checks that each partition contains consecutive records, starting at 0. */
function findViolations(out: readonly ReadRecord[], count: number): string[] {
  const next = Array.from({ length: PARTITIONS }, () => 0);
  const violations: string[] = [];
  for (const { partition, offset, key, value } of out) {
    const expected = next[partition] ?? 0;
    if (Number(key) !== expected) {
      violations.push(
        `partition ${partition}, offset ${offset}: expected record ${expected}, found ${key} ("${value.slice(-20)}")`,
      );
    }
    next[partition] = Number(key) + 1;
  }
  next.forEach((end, partition) => {
    const expected = Math.ceil((count - partition) / PARTITIONS);
    if (end !== expected) violations.push(`partition ${partition} ends at record ${end} of ${expected}`);
  });
  return violations;
}

function formatCounts(out: readonly ReadRecord[]): string {
  const formatCount = (kind: CopierKind): string => {
    const count = out.filter(({ value }) => value.split(' ')[1] === kind).length;
    return `${kind} ${count}`;
  };
  return KINDS.map(formatCount).join(', ');
}

/** Returns the copier's distinct transaction errors. */
function formatFailures(copier: ProgramProcess): string {
  const messages = [...copier.log.matchAll(/transaction failed: (.{1,100})/g)].map((match) => match[1]);
  return [...new Set(messages)].map((message) => `; ${message}`).join('');
}
