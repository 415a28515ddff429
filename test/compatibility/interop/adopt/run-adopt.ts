// Tests log directory compatibility in both directions.
//
// Kafka to Moldau: fills a real Kafka (every codec, several segments, transactions, a compacted topic, a
// truncated topic, offset commits), kills it and adopts its log dir. A client must read exactly the same data
// from Moldau. Kafka then recovers and shuts down cleanly. The log dir is adopted again with hard links, and
// producers continue writing to it. ACLs, SCRAM users and quotas come from the metadata log in the first
// adoption, and from a snapshot in the second.
//
// Moldau to Kafka: fills Moldau in the same way. Kafka's DumpLogSegments reads every shared file format in
// that directory and in the adopted one. It must find the produced records and report no errors.
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { CLEAN_EXIT, waitUntil } from '@moldau/runtime/test-support';
import { startMoldau } from '../../../harness/broker-under-test.ts';
import {
  cacheDirectory,
  INSTALL_TIMEOUT_MS,
  installOnce,
  root,
  SHORT_LIVED_JVM,
} from '../../../harness/install-cache.ts';
import { requireCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { CLI } from '../../../harness/serve-command.ts';
import { DEFAULT_TIMEOUT_MS } from '../../../harness/wait.ts';
import { installKafka, ToolRunner } from '../java/tools.ts';
import { type KafkaInstallation, KafkaProcess } from '../../../harness/kafka-process.ts';
import { AUTHORIZER_CONFIGS, checkSecurity, fillSecurity } from './adopted-security.ts';

const READ_BY_KAFKA = /\.(log|index|timeindex|txnindex|snapshot)$/;
/** Matches all of the tool's error messages except those about non-consecutive offsets. */
const ERROR_LINE = /isvalid: false|Exception|Found |mismatch|out of order|corrupt|invalid bytes/i;
/**
 * Printed for every segment that does not start at offset 0 (as following -1), and for gaps left by
 * compaction.
 */
const NOT_CONSECUTIVE = /^Non-consecutive offsets in (.+)$/;
const FOLLOWED = /^ +(-?\d+) is followed by (\d+)$/;
const COMPACTED = /^(compacted|__consumer_offsets|__transaction_state)-\d+$/;
const RECORD = /^\| offset: (\d+) \w+: (-?\d+) keySize: (-?\d+) .*? key: (.*?)(?: payload: |$)/;

export interface AdoptSuiteResult {
  /**
   * Number of lines that a client read from the adopted directories. `files` counts the files that Kafka's
   * tool read.
   */
  readonly lines: number;
  readonly files: number;
  readonly failures: string[];
}

/** @throws MissingToolError if a JDK or Maven is not installed */
export async function runAdoptSuite(): Promise<AdoptSuiteResult> {
  const kafka = await installAdoptTool();
  const directory = mkdtempSync(join(tmpdir(), 'moldau-adopt-'));
  const suite = new AdoptSuite(kafka, directory);
  try {
    const results = await Promise.allSettled([suite.fromKafka(), suite.fromMoldau()]);
    for (const result of results)
      if (result.status === 'rejected') suite.failures.push(String(result.reason));
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
  return suite;
}

/** Installs Kafka if necessary, and adds AdoptTool to its class path. */
export async function installAdoptTool(): Promise<KafkaInstallation> {
  const kafka = await installKafka();
  const source = join(import.meta.dirname, 'AdoptTool.java');
  const classes = join(cacheDirectory, 'adopt');
  const javac = requireCommand(['javac'], 'compile AdoptTool.java');
  await installOnce('adopt', classes, [source], async () => {
    mkdirSync(classes, { recursive: true });
    await runCommand(javac, ['-encoding', 'UTF-8', '-d', classes, '-cp', kafka.classPath, source], {
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
  });
  return { ...kafka, classPath: [classes, kafka.classPath].join(delimiter) };
}

class AdoptSuite implements AdoptSuiteResult {
  readonly failures: string[] = [];
  lines = 0;
  files = 0;
  readonly #kafka: KafkaInstallation;
  readonly #directory: string;
  /** The log of the broker that has stopped last. */
  #lastLog = '';

  constructor(kafka: KafkaInstallation, directory: string) {
    this.#kafka = kafka;
    this.#directory = directory;
  }

  fromKafka(): Promise<void> {
    return this.#withTools((tools) => this.#fromKafka(tools));
  }

  fromMoldau(): Promise<void> {
    return this.#withTools((tools) => this.#fromMoldau(tools));
  }

  async #fromKafka(tools: ToolRunner): Promise<void> {
    const source = join(this.#directory, 'kafka');
    const { seen, security } = await this.#withKafka(source, 'SIGKILL', [], async (bootstrap) => {
      await this.#tool(tools, 'fill', bootstrap);
      const lines = await this.#tool(tools, 'read', bootstrap);
      await this.#checkRejectedWhileRunning(source);
      return { seen: lines, security: await fillSecurity(tools, bootstrap) };
    });
    const killed = join(this.#directory, 'killed');
    await this.#adopt(source, killed, []);
    await this.#compare(tools, 'adopted after a SIGKILL', killed, seen);
    await checkSecurity(tools, killed, security);

    // Let Kafka recover, write a metadata snapshot and shut down cleanly.
    const metadata = join(KafkaProcess.logDir(source), '__cluster_metadata-0');
    await this.#withKafka(source, 'SIGTERM', ['metadata.log.max.record.bytes.between.snapshots=1'], () =>
      waitUntil(() => readdirSync(metadata).some((name) => /^0*[1-9]\d*-\d+\.checkpoint$/.test(name)), {
        timeoutMs: DEFAULT_TIMEOUT_MS,
      }),
    );
    const linked = join(this.#directory, 'linked');
    await this.#adopt(source, linked, ['--link']);
    await this.#compare(
      tools,
      'adopted with links after a clean shutdown',
      linked,
      seen,
      async (bootstrap) => {
        await this.#tool(tools, 'more', bootstrap);
        const after = new Set(await this.#tool(tools, 'read', bootstrap));
        const lost = seen.filter((line) => line.startsWith('record ') && !after.has(line));
        if (lost.length > 0)
          this.failures.push(`records lost after further writes: ${lost.slice(0, 3).join('; ')}`);
      },
    );
    await this.#dump(tools, 'the adopted directory after further writes', linked, seen);
    await checkSecurity(tools, linked, security);
  }

  async #fromMoldau(tools: ToolRunner): Promise<void> {
    const data = join(this.#directory, 'own');
    // Compact the topic well before it is read, as on Kafka.
    const moldau = await startMoldau(['--data', data, '--set', 'log.cleaner.backoff.ms=200']);
    let seen: string[];
    try {
      await this.#tool(tools, 'fill', moldau.bootstrap);
      seen = await this.#tool(tools, 'read', moldau.bootstrap);
    } finally {
      await moldau.stop();
    }
    this.#lastLog = moldau.log();
    await this.#dump(tools, 'a directory written by Moldau', data, seen);
  }

  /** Runs Kafka on `directory` during `work`, then stops it with `signal`. Kills it if `work` fails. */
  async #withKafka<T>(
    directory: string,
    signal: 'SIGTERM' | 'SIGKILL',
    configs: readonly string[],
    work: (bootstrap: string) => Promise<T>,
  ): Promise<T> {
    // The log start offsets must survive SIGKILL.
    const checkpoints = 'log.flush.start.offset.checkpoint.interval.ms=100';
    const node = await KafkaProcess.start(this.#kafka, directory, [
      ...AUTHORIZER_CONFIGS,
      checkpoints,
      ...configs,
    ]);
    try {
      const result = await work(node.bootstrap);
      await node.stop(signal);
      return result;
    } catch (error) {
      await node.stop('SIGKILL');
      throw error;
    }
  }

  async #checkRejectedWhileRunning(source: string): Promise<void> {
    const message = await this.#adopt(source, join(this.#directory, 'none'), []).then(
      () => 'it was adopted',
      (error: unknown) => String(error),
    );
    if (!/Kafka is running/.test(message))
      this.failures.push(`moldau adopt must reject a running Kafka, but reported: ${message}`);
  }

  async #adopt(source: string, data: string, flags: readonly string[]): Promise<void> {
    const paths = ['--from', KafkaProcess.logDir(source), '--data', data];
    await runCommand(process.execPath, [CLI, 'adopt', ...paths, ...flags], { cwd: root });
  }

  /** Checks that a client reads the same data from the adopted directory as from Kafka. */
  async #compare(
    tools: ToolRunner,
    label: string,
    data: string,
    expected: readonly string[],
    afterwards: (bootstrap: string) => Promise<void> = () => Promise.resolve(),
  ): Promise<void> {
    // Disable compaction, which would change the data during the comparison. The reader has no ACLs.
    const moldau = await startMoldau([
      '--data',
      data,
      '--reset-security',
      '--set',
      'log.cleaner.enable=false',
    ]);
    try {
      const found = await this.#tool(tools, 'read', moldau.bootstrap);
      this.lines += found.length;
      for (let i = 0; i < Math.max(found.length, expected.length); i++) {
        if (found[i] === expected[i]) continue;
        this.failures.push(`${label}: line ${i + 1}\n  Kafka  ${expected[i]}\n  Moldau ${found[i]}`);
        break;
      }
      if (!moldau.log().includes('acl.not_enforced'))
        this.failures.push(`${label}: the broker has no authorizer, but logged no acl.not_enforced warning`);
      await afterwards(moldau.bootstrap);
    } finally {
      const exit = await moldau.stop();
      this.#lastLog = moldau.log();
      if (exit !== CLEAN_EXIT) this.failures.push(`${label}: moldau ${exit}: ${this.#lastLog}`);
    }
  }

  /** Checks that DumpLogSegments finds every record that the client read, and reports no errors. */
  async #dump(tools: ToolRunner, label: string, data: string, seen: readonly string[]): Promise<void> {
    // A slow shutdown leaves batches in the WAL, and the next startup writes them to the segments.
    if (this.#lastLog.includes('storage.flush_timed_out'))
      await (await startMoldau(['--data', data, '--set', 'log.cleaner.enable=false'])).stop();
    const view = await dumpWithKafka(tools, join(data, 'logs'));
    this.files += view.files;
    if (view.errors.length > 0)
      this.failures.push(`DumpLogSegments, ${label}: ${view.errors.slice(0, 5).join('; ')}`);
    const missing = seen
      .map((line) => /^record read_uncommitted (\S+) (\d+) \S+ (-?\d+) \S+ (\S+) /.exec(line))
      .filter((match) => match !== null)
      .map(([, partition, offset, timestamp, key]) => `${partition} ${offset} ${timestamp} ${key}`)
      .filter((record) => !view.records.has(record));
    if (missing.length > 0) {
      this.failures.push(
        `DumpLogSegments, ${label}: ${missing.length} records are missing: ${missing.slice(0, 3).join('; ')}`,
      );
    }
  }

  async #tool(tools: ToolRunner, command: 'fill' | 'read' | 'more', bootstrap: string): Promise<string[]> {
    const output = await tools.run('AdoptTool', [command, bootstrap], '');
    const lines = output.trimEnd().split('\n');
    if (lines.pop() !== 'DONE') throw new Error(`AdoptTool ${command} did not finish: ${output.slice(-500)}`);
    return lines;
  }

  /** Runs `work` with a dedicated JVM for Kafka's tools. */
  async #withTools(work: (tools: ToolRunner) => Promise<void>): Promise<void> {
    const jvm = [...SHORT_LIVED_JVM, '-Xmx256m'];
    const quiet = '-Dorg.slf4j.simpleLogger.defaultLogLevel=off';
    const tools = new ToolRunner(this.#kafka.java, [quiet, ...jvm, '-cp', this.#kafka.classPath]);
    try {
      await work(tools);
    } finally {
      await tools.close();
    }
  }
}

interface DumpResult {
  /** Number of files read. */
  readonly files: number;
  readonly errors: readonly string[];
  /**
   * `topic-partition offset timestamp key` for each non-control record. Keys are hashed as in `AdoptTool
   * read`.
   */
  readonly records: ReadonlySet<string>;
}

/** Runs DumpLogSegments on every supported file in the partition directories under `logs`. */
async function dumpWithKafka(tools: ToolRunner, logs: string): Promise<DumpResult> {
  const files = readdirSync(logs, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && /-\d+$/.test(entry.name))
    .flatMap(({ name }) => readdirSync(join(logs, name)).map((file) => join(logs, name, file)))
    .filter((file) => READ_BY_KAFKA.test(file));
  const args = ['--files', files.join(','), '--print-data-log'];
  const output = await tools.run('org.apache.kafka.tools.DumpLogSegments', args, '');
  const errors: string[] = [];
  const records = new Set<string>();
  let partition = '';
  let gapsIn = '';
  let dumped = 0;
  for (const line of output.split('\n')) {
    const dumping = /^Dumping (.+)$/.exec(line)?.[1];
    if (dumping !== undefined) {
      dumped += 1;
      partition = dumping.split(/[\\/]/).at(-2) ?? '';
      continue;
    }
    const record = RECORD.exec(line);
    if (record === null) {
      gapsIn = NOT_CONSECUTIVE.exec(line)?.[1]?.split(/[\\/]/).at(-2) ?? gapsIn;
      const [, before] = FOLLOWED.exec(line) ?? [];
      const gap = before !== undefined && before !== '-1' && !COMPACTED.test(gapsIn);
      if (gap) errors.push(`${gapsIn}: ${line.trim()}`);
      if (ERROR_LINE.test(line)) errors.push(line.slice(0, 300));
      continue;
    }
    const [, offset, timestamp, size, key = ''] = record;
    const keyHash = size === '-1' ? 'null' : `${size}#${crc32(key).toString(16)}`;
    records.add(`${partition} ${offset} ${timestamp} ${keyHash}`);
  }
  if (dumped !== files.length) errors.push(`${dumped} of ${files.length} files were read`);
  return { files: files.length, errors, records };
}
