// Copies the lines of a file through Kafka Connect into another file, and kills the broker and the worker
// during the copy.
//
//   source.txt --> FileStreamSource --> topic --> FileStreamSink --> sink.txt
//
// The worker has exactly.once.source.support, so the topic must contain every line once, in order. Kafka's
// sink is at least once. After the worker is killed, it rewrites uncommitted lines after a last line that may
// be incomplete.
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SeededRandom } from '@moldau/runtime/simulated';
import { CLEAN_EXIT, freePort, type ProgramProcess } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../robustness/crash/java-programs.ts';
import { TopicTool } from '../../robustness/crash/topic-tool.ts';
import {
  type BrokerUnderTest,
  type BrokerUnderTestOptions,
  startBrokerUnderTest,
} from '../../harness/broker-under-test.ts';
import { cacheDirectory } from '../../harness/install-cache.ts';
import { ConnectRestClient, startWorker } from './worker.ts';

/** Timeout for any step. The clients' own timeouts are up to one minute. */
const TIMEOUT_MS = 150_000;
/** Lines per source transaction. */
const BATCH_SIZE = 50;
/**
 * An unnumbered line that wakes up the source. If a batch fills up just before the end of the file,
 * FileStreamSource keeps the remaining lines buffered until more input arrives.
 */
const FILLER_LINE = 'more\n';
/** The Java producer has sent EndTxn before the batches of its transaction. See README.md. */
const CLIENT_RACE = /Aborting producer batches due to fatal error\n\S+InvalidTxnStateException/;

export interface ConnectOptions {
  readonly broker: BrokerUnderTestOptions;
  /** The number of lines. */
  readonly records: number;
  /** 0 kills nothing. Any other number kills the broker and the worker once each. */
  readonly kills: number;
  readonly seed: number;
  readonly print: (line: string) => void;
}

interface RunOptions extends Omit<ConnectOptions, 'broker'> {
  readonly broker: BrokerUnderTest;
  readonly programs: JavaPrograms;
}

export interface ConnectResult {
  readonly violations: readonly string[];
  /** A human-readable summary of the run. */
  readonly summary: string;
}

/** @throws MissingToolError if Java or Maven is not installed */
export async function runConnect(options: ConnectOptions): Promise<ConnectResult> {
  const programs = await JavaPrograms.install('java-connect', import.meta.dirname);
  const name = `connect-${process.pid}-${Date.now()}`;
  const directory = join(cacheDirectory, name);
  mkdirSync(directory, { recursive: true });
  const broker = await startBrokerUnderTest(options.broker);
  const run = new ConnectRun({ ...options, broker, programs }, name, directory, await freePort());
  try {
    const result = await run.execute();
    if (result.violations.length === 0) rmSync(directory, { recursive: true, force: true });
    return result;
  } catch (error) {
    options.print(`end of the broker log: ${broker.process?.log.slice(-1500) ?? ''}`);
    throw error;
  } finally {
    await run.stop();
    await broker.stop();
  }
}

class ConnectRun {
  readonly #options: RunOptions;
  readonly #name: string;
  readonly #directory: string;
  readonly #port: number;
  readonly #rest: ConnectRestClient;
  readonly #random: SeededRandom;
  #worker: ProgramProcess | undefined;
  #written = 0;
  #hasRestartedSource = false;

  constructor(options: RunOptions, name: string, directory: string, port: number) {
    this.#options = options;
    this.#name = name;
    this.#directory = directory;
    this.#port = port;
    this.#rest = new ConnectRestClient(port);
    this.#random = new SeededRandom(options.seed);
  }

  async execute(): Promise<ConnectResult> {
    const { broker, records: lines, print } = this.#options;
    const startedAt = performance.now();
    const tool = new TopicTool(this.#options.programs, broker.bootstrap);
    const topic = `${this.#name}-lines`;
    await tool.create(topic, 1);
    writeFileSync(this.#source, '');
    this.#startWorker();
    await this.#createConnectors(topic);
    const third = Math.floor(lines / 3);
    await this.#feed(third, async (seen) => {
      if (this.#options.kills === 0 || broker.process === undefined) return;
      await broker.process.kill();
      await broker.process.start();
      print(`  killed the broker after ${seen} of ${lines} lines`);
    });
    await this.#feed(third, async (seen) => {
      if (this.#options.kills === 0) return;
      await this.#worker?.kill();
      this.#startWorker();
      print(`  killed the worker after ${seen} of ${lines} lines`);
    });
    await this.#feed(lines - this.#written, async () => {});
    // The state in the compacted topics must have survived both kills.
    for (const connector of ['source', 'sink']) await this.#rest.awaitRunning(connector, TIMEOUT_MS);
    await this.#checkSourceOffset();
    await this.#deleteConnectors();
    const exit = await this.#worker?.stop();
    const inTopic = (await tool.read(topic, lines, TIMEOUT_MS / 1000))
      .map(({ value }) => value)
      .filter((line) => line !== FILLER_LINE.trim());
    const violations = this.#violations(inTopic);
    if (exit !== CLEAN_EXIT) violations.push(`the worker ${exit}: ${this.#worker?.log}`);
    const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
    const inSink = this.#readSinkLines().length;
    const summary = `${lines} lines in, ${inTopic.length} in the topic, ${inSink} in the sink, ${seconds} s`;
    return { violations, summary };
  }

  async stop(): Promise<void> {
    await this.#worker?.kill();
  }

  get #source(): string {
    return join(this.#directory, 'source.txt');
  }

  get #sink(): string {
    return join(this.#directory, 'sink.txt');
  }

  #startWorker(): void {
    const { programs, broker } = this.#options;
    this.#worker = startWorker({
      programs,
      bootstrap: broker.bootstrap,
      group: this.#name,
      port: this.#port,
      directory: this.#directory,
      exactlyOnce: true,
      onFailure: (error) => this.#rest.fail(error),
    });
  }

  async #createConnectors(topic: string): Promise<void> {
    const kind = (what: string): string => `org.apache.kafka.connect.file.FileStream${what}Connector`;
    const source = {
      'connector.class': kind('Source'),
      'tasks.max': '1',
      file: this.#source,
      topic,
      'batch.size': String(BATCH_SIZE),
      'exactly.once.support': 'required',
    };
    const sink = {
      'connector.class': kind('Sink'),
      'tasks.max': '1',
      file: this.#sink,
      topics: topic,
      'consumer.override.isolation.level': 'read_committed',
      'consumer.override.max.poll.records': String(BATCH_SIZE),
    };
    for (const [connector, config] of [
      ['source', source],
      ['sink', sink],
    ] as const) {
      await this.#rest.callWithRetry('PUT', `/connectors/${connector}/config`, config, TIMEOUT_MS);
      await this.#rest.awaitRunning(connector, TIMEOUT_MS);
    }
    const names = await this.#rest.call('GET', '/connectors');
    if (JSON.stringify((names as string[]).sort()) !== '["sink","source"]')
      throw new Error(`connectors: ${JSON.stringify(names)}`);
  }

  /**
   * Appends lines to the source, calls `injectFault` at a random point during their delivery, and waits until
   * all are in the sink.
   */
  async #feed(count: number, injectFault: (seen: number) => Promise<void>): Promise<void> {
    const first = this.#written;
    const text = Array.from({ length: count }, (_, index) => `${formatLine(first + index)}\n`);
    this.#written += count;
    appendFileSync(this.#source, text.join(''));
    await injectFault(await this.#awaitSink(first + 1 + this.#random.integer(Math.floor(count / 2))));
    await this.#awaitSink(this.#written);
  }

  async #awaitSink(count: number): Promise<number> {
    let before = -1;
    return await this.#rest.retry(`${count} lines in the sink`, TIMEOUT_MS, async () => {
      const seen = this.#distinctSinkLines().size;
      if (seen >= count) return { value: seen };
      if (seen === before) appendFileSync(this.#source, FILLER_LINE);
      if (
        !this.#hasRestartedSource &&
        CLIENT_RACE.test(readFileSync(join(this.#directory, 'worker.log'), 'utf8'))
      ) {
        await this.#rest.call('POST', '/connectors/source/tasks/0/restart');
        this.#hasRestartedSource = true;
        this.#options.print('  restarted the source after the Java producer had sent EndTxn too early');
      }
      before = seen;
      throw new Error(`found ${seen}; worker log: ${this.#worker?.log.slice(-1000)}`);
    });
  }

  #distinctSinkLines(): Set<number> {
    return new Set(this.#readSinkLines());
  }

  /** Returns the numbers of all lines in the sink, including duplicates. */
  #readSinkLines(): number[] {
    let text = '';
    try {
      text = readFileSync(this.#sink, 'utf8');
    } catch {
      // The sink has not created the file yet.
    }
    return [...text.matchAll(/<line (\d+)>/g)].map((match) => Number(match[1]));
  }

  /**
   * Checks that the source offset in the worker's offsets topic is after the start of the last numbered line.
   */
  async #checkSourceOffset(): Promise<void> {
    const text = readFileSync(this.#source, 'utf8');
    const last = text.lastIndexOf('<line ');
    await this.#rest.retry('the source offset', TIMEOUT_MS, async () => {
      const response = (await this.#rest.call('GET', '/connectors/source/offsets')) as {
        offsets: { offset: { position: number } }[];
      };
      const position = response.offsets[0]?.offset.position ?? 0;
      if (position > last && position <= text.length) return { value: 0 };
      throw new Error(
        `position ${position}, but the last line starts at ${last} and the file ends at ${text.length}`,
      );
    });
  }

  async #deleteConnectors(): Promise<void> {
    for (const connector of ['source', 'sink'])
      await this.#rest.callWithRetry('DELETE', `/connectors/${connector}`, undefined, TIMEOUT_MS);
    await this.#rest.retry('no connectors', TIMEOUT_MS, async () => {
      const names = (await this.#rest.call('GET', '/connectors')) as string[];
      if (names.length > 0) throw new Error(names.join(', '));
      return { value: 0 };
    });
  }

  #violations(inTopic: readonly string[]): string[] {
    const violations: string[] = [];
    inTopic.forEach((line, index) => {
      if (line !== formatLine(index)) violations.push(`expected line ${index} in the topic, found "${line}"`);
    });
    const topicLines = new Set(inTopic);
    const inSink = this.#distinctSinkLines();
    for (let line = 0; line < this.#options.records; line++) {
      if (!topicLines.has(formatLine(line))) violations.push(`line ${line} is not in the topic`);
      if (!inSink.has(line)) violations.push(`line ${line} is not in the sink`);
    }
    return violations;
  }
}

function formatLine(number: number): string {
  return `<line ${number}> ${'-'.repeat((number * 31) % 60)}`;
}
