// Runs one Kafka Streams application with processing.guarantee=exactly_once_v2, while the application and the
// broker are killed. It must produce exactly the expected output. See README.md.
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '@moldau/runtime/simulated';
import { ProgramProcess, CLEAN_EXIT } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';
import { killDuringWork, Progress } from '../../robustness/crash/kill-during-work.ts';
import { TopicTool } from '../../robustness/crash/topic-tool.ts';
import {
  type BrokerUnderTest,
  type BrokerUnderTestOptions,
  startBrokerUnderTest,
} from '../../harness/broker-under-test.ts';
import { cacheDirectory } from '../../harness/install-cache.ts';
import { pollUntil } from '../../harness/wait.ts';
import { JavaTools } from '../interop/java/tools.ts';
import { type StreamsCase, windowedJoin, wordCount } from './cases.ts';

/** Timeout for any step. The clients' own timeouts are up to one minute. */
const TIMEOUT_S = 150;
/** Longer than the session timeout and the transaction timeout, which are 10 s each. */
const PAUSE_MS = 12_000;
const PARTITIONS = 4;

export interface StreamsOptions {
  readonly application: 'word-count' | 'join';
  /** With `streams` (KIP-1071), a second instance joins, is paused, and leaves before the end. */
  readonly protocol: 'classic' | 'streams';
  readonly records: number;
  readonly kills: number;
  readonly seed: number;
  readonly broker: BrokerUnderTestOptions;
  readonly print: (line: string) => void;
}

export interface RunResult {
  readonly violations: readonly string[];
  /** A human-readable summary of the run. */
  readonly summary: string;
}

/** @throws MissingToolError if Java or Maven is not installed */
export async function runStreams(options: StreamsOptions): Promise<RunResult> {
  const programs = await JavaPrograms.install('java-streams', import.meta.dirname);
  const broker = await startBrokerUnderTest(options.broker);
  let tools: JavaTools | undefined;
  try {
    if (options.protocol === 'streams') tools = await JavaTools.install(broker.bootstrap);
    return await runApplication(options, broker, programs, tools);
  } catch (error) {
    options.print(`end of the broker log: ${broker.process?.log.slice(-1500) ?? ''}`);
    throw error;
  } finally {
    await tools?.close();
    await broker.stop();
  }
}

function createCase({ application, records, seed }: StreamsOptions): StreamsCase {
  const now = Math.floor(Date.now() / 1000) * 1000;
  return application === 'word-count'
    ? wordCount(records, PARTITIONS, seed, now)
    : windowedJoin(Math.floor(records / 2), PARTITIONS, seed, now);
}

/** @param tools Kafka's tools, to check that they can describe and delete the streams group */
async function runApplication(
  options: StreamsOptions,
  broker: BrokerUnderTest,
  programs: JavaPrograms,
  tools: JavaTools | undefined,
): Promise<RunResult> {
  const { print } = options;
  const streamsCase = createCase(options);
  const startedAt = performance.now();
  const name = `streams-${streamsCase.program}-${process.pid}-${Date.now()}`;
  const tool = new TopicTool(programs, broker.bootstrap);
  await createTopics(tool, name, streamsCase);
  const directory = join(cacheDirectory, `state-${name}`);
  mkdirSync(directory, { recursive: true });
  const total = streamsCase.inputs.reduce((sum, { records }) => sum + records.length, 0);
  const progress = new Progress(total);
  let stores = '';
  const start = (instance = 'first'): ProgramProcess =>
    new ProgramProcess({
      name: streamsCase.program,
      command: programs.command(
        'StreamsProgram',
        [streamsCase.program, broker.bootstrap, name, join(directory, instance), options.protocol],
        'warn',
      ),
      onLine(line) {
        progress.add(Number(/^DONE (\d+)$/.exec(line)?.[1] ?? 0));
        if (line === 'rocksdb' || line === 'in-memory') stores = line;
      },
      onFailure: (error) => progress.fail(error),
      logFile: `${directory}.log`,
    });
  let program = start();
  let second: ProgramProcess | undefined;
  try {
    if (options.kills > 0) {
      await progress.waitUntilAbove(total / 10, TIMEOUT_S * 1000);
      await program.kill();
      print(`  ${streamsCase.program} killed at ${progress.done} of ${total}`);
      program = start();
    }
    if (options.protocol === 'streams') {
      await progress.waitUntilAbove(total / 10, TIMEOUT_S * 1000);
      second = start('second');
    }
    let slowestMs = 0;
    if (broker.process !== undefined && options.kills > 0) {
      const killed = killDuringWork({
        broker: broker.process,
        kills: options.kills,
        progress,
        random: new SeededRandom(options.seed),
        print,
        timeoutMs: TIMEOUT_S * 1000,
      });
      const paused = second !== undefined && pauseDuringWork(second, progress, print);
      [slowestMs] = await Promise.all([killed, paused]);
    }
    const secondExit = await second?.stop();
    const output = `${name}-${streamsCase.output}`;
    await tool.read(output, streamsCase.outputCount, TIMEOUT_S);
    // The group can still be rebalancing after the faults.
    if (tools !== undefined)
      await pollUntil(
        'the description of a stable group',
        () => checkRunningGroup(tools, name),
        (problems) => problems.length === 0,
      );
    const exit = await program.stop();
    // Read again after shutdown. Any record beyond the expected count is a duplicate.
    const records = await tool.read(output, streamsCase.outputCount, TIMEOUT_S);
    const violations = [...streamsCase.findViolations(records)];
    // A timeout of this step would hide a violation.
    if (tools !== undefined && violations.length === 0)
      violations.push(...(await checkGroupDeletion(tools, name)));
    if (exit !== CLEAN_EXIT) violations.push(`the program ${exit}: ${program.log}`);
    if (second !== undefined && secondExit !== CLEAN_EXIT)
      violations.push(`the second program ${secondExit}: ${second.log}`);
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
    const kills = broker.process === undefined ? 0 : options.kills;
    const summary =
      `${kills} kills, ${total} records in, ${records.length} out of ${streamsCase.outputCount}, ` +
      `${program.lastLine}, ${stores} stores, slowest start ${slowestMs.toFixed(0)} ms, ${seconds} s`;
    if (violations.length === 0) rmSync(`${directory}.log`, { force: true });
    return { violations, summary };
  } finally {
    await program.kill();
    await second?.kill();
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Checks the tool's description of a group that has members. */
async function checkRunningGroup(tools: JavaTools, group: string): Promise<string[]> {
  const describeArgs = ['--describe', '--group', group];
  const violations = [
    expectMatch('the group list', await tools.run('streams', ['--list', '--state']), `^${group}\\s+Stable`),
    expectMatch(
      'the state',
      await tools.run('streams', [...describeArgs, '--state']),
      `^${group}\\s.*\\sStable\\s`,
    ),
    expectMatch(
      'the members',
      await tools.run('streams', [...describeArgs, '--members']),
      `^${group}\\s.*\\d`,
    ),
    expectMatch(
      'the offsets',
      await tools.run('streams', describeArgs),
      `^${group}\\s+${group}-\\w+\\s+0\\s+\\d+`,
    ),
  ];
  return violations.flat();
}

/** Deletes the group of a stopped application and checks that it is no longer listed. */
async function checkGroupDeletion(tools: JavaTools, group: string): Promise<string[]> {
  const isEmpty = (list: string): boolean => new RegExp(`^${group}\\s+Empty`, 'm').test(list);
  await pollUntil('an empty group', () => tools.run('streams', ['--list', '--state']), isEmpty);
  await tools.run('streams', ['--delete', '--group', group]);
  const remaining = await tools.run('streams', ['--list']);
  return remaining.split('\n').includes(group) ? [`${group} is still listed after its deletion`] : [];
}

const expectMatch = (subject: string, text: string, pattern: string): string[] =>
  new RegExp(pattern, 'm').test(text)
    ? []
    : [`unexpected kafka-streams-groups output for ${subject}: ${text}`];

/** Creates and fills the input topics, and creates the output topic. */
async function createTopics(tool: TopicTool, name: string, { inputs, output }: StreamsCase): Promise<void> {
  for (const { topic, records } of inputs) {
    await tool.create(`${name}-${topic}`, PARTITIONS);
    await tool.write(`${name}-${topic}`, records);
  }
  await tool.create(`${name}-${output}`, PARTITIONS);
}

/** Pauses an instance until its tasks move. It must not write output for them after it resumes. */
async function pauseDuringWork(
  instance: ProgramProcess,
  progress: Progress,
  print: (line: string) => void,
): Promise<void> {
  await progress.waitUntilAbove(progress.total / 4, TIMEOUT_S * 1000);
  print(`  paused the second instance at ${progress.done} of ${progress.total}`);
  await instance.pause(PAUSE_MS);
}
