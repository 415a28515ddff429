// kcat (formerly kafkacat) from the system package, which uses an older librdkafka than the Python wheel. It
// produces, consumes, lists metadata and queries offsets. It has no admin commands, so those go through
// KafkaJS.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { debianCommand } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import {
  type ClientFactory,
  type Codec,
  type InteropClient,
  type JoinOptions,
  type Member,
  type RowRange,
  type Scenario,
  type ScenarioContext,
  SESSION_TIMEOUT_MS,
} from '../client.ts';
import { readRows, rowsFile, SOURCE } from '../dataset.ts';
import { newTopic } from '../scenarios.ts';
import { StreamingMember, type ToolEvent } from '../streaming-member.ts';
import { kafkajs } from './libraries.ts';

const NO_ADMIN = 'kcat has no admin commands';
/** One record per line. Only the value may contain a tab. Headers are `name=value,...`. */
const FORMAT = '%p\\t%o\\t%T\\t%h\\t%k\\t%s\\n';

export const kcat: ClientFactory = {
  name: 'kcat',
  async prepare(bootstrap) {
    const command = await debianCommand('kcat');
    const { stdout } = spawnSync(command, ['-V'], { encoding: 'utf8' });
    const version = /Version (\S+).*librdkafka ([\d.]+)/.exec(stdout);
    return new KcatClient(
      command,
      `${version?.[1]} (librdkafka ${version?.[2]})`,
      bootstrap,
      await kafkajs.prepare(bootstrap),
    );
  },
};

class KcatClient implements InteropClient {
  readonly name = 'kcat';
  readonly version: string;
  readonly codecs: Readonly<Record<Codec, true | string>> = {
    none: true,
    gzip: true,
    snappy: true,
    lz4: true,
    zstd: true,
  };
  readonly unsupported: Readonly<Record<string, string>> = { 'create topic': NO_ADMIN };
  readonly extraScenarios: readonly Scenario[] = [
    { name: 'schedule a record', moldauOnly: true, run: (context) => this.#schedule(context) },
  ];
  readonly #command: string;
  readonly #bootstrap: string;
  readonly #admin: InteropClient;

  constructor(command: string, version: string, bootstrap: string, admin: InteropClient) {
    this.#command = command;
    this.version = version;
    this.#bootstrap = bootstrap;
    this.#admin = admin;
  }

  /** kcat sets the same headers on all records of one invocation. */
  headersFor(): Readonly<Record<string, string>> {
    return { source: SOURCE };
  }

  createTopic(topic: string, partitions: number): Promise<void> {
    return this.#admin.createTopic(topic, partitions);
  }

  addPartitions(topic: string, total: number): Promise<void> {
    return this.#admin.addPartitions(topic, total);
  }

  committed(group: string, topic: string): Promise<ReadonlyMap<number, number>> {
    return this.#admin.committed(group, topic);
  }

  async partitionCount(topic: string): Promise<number> {
    const metadata = JSON.parse(await this.#run(['-L', '-J', '-t', topic])) as {
      topics: { topic: string; partitions: { leader: number }[] }[];
    };
    const partitions = metadata.topics.find((entry) => entry.topic === topic)?.partitions ?? [];
    return partitions.filter(({ leader }) => leader >= 0).length;
  }

  async produce(topic: string, codec: Codec, rows: RowRange): Promise<void> {
    const lines = (await readRows(rowsFile, rows.from, rows.to)).map(
      ({ key, value }) => `${key}\t${value}\n`,
    );
    const args = ['-P', '-t', topic, '-K', '\\t', '-z', codec, '-H', `source=${SOURCE}`, '-X', 'acks=all'];
    await this.#run(args, lines.join(''));
  }

  async offsetsForTime(topic: string, timestamp: number): Promise<ReadonlyMap<number, number>> {
    const partitions = Array.from({ length: await this.partitionCount(topic) }, (_, index) => index);
    const text = await this.#run([
      '-Q',
      ...partitions.flatMap((index) => ['-t', `${topic}:${index}:${timestamp}`]),
    ]);
    const found = text.matchAll(/ \[(\d+)\] offset (-?\d+)/g);
    return new Map(Array.from(found, ([, partition, offset]) => [Number(partition), Number(offset)]));
  }

  async join(options: JoinOptions): Promise<Member> {
    const { topic, group, commits, startAt } = options;
    // kcat cannot seek in group mode. Reading from a timestamp is a separate mode without a group.
    const mode =
      startAt === undefined ? ['-G', group, topic] : ['-C', '-t', topic, '-o', `s@${startAt.timestamp}`];
    const configs = [
      // kcat applies enable.auto.commit to a legacy topic config of that name, and then commits anyway.
      `enable.auto.offset.store=${commits}`,
      'auto.offset.reset=earliest',
      `session.timeout.ms=${SESSION_TIMEOUT_MS}`,
      'heartbeat.interval.ms=500',
      'topic.metadata.refresh.interval.ms=1000',
    ];
    const args = [
      '-b',
      this.#bootstrap,
      '-u',
      '-f',
      FORMAT,
      ...configs.flatMap((config) => ['-X', config]),
      ...mode,
    ];
    return new StreamingMember(this.#command, args, parseLine);
  }

  close(): Promise<void> {
    return this.#admin.close();
  }

  /** The command of docs/guides/scheduled-delivery.md. A second schedule is canceled with a null value. */
  async #schedule(context: ScenarioContext): Promise<void> {
    const topic = await newTopic(context, 'scheduled');
    const send = (line: string, ...flags: string[]) =>
      this.#run(['-P', '-t', `_schedules.${topic}`, '-K', ':', ...flags], line);
    await send('cart-bob:a vase', '-H', 'moldau.schedule.delay=3600000');
    await send('cart-bob:', '-Z');
    await assert.rejects(send('cart-eve:no time'), /validate record/i);
    await send(
      'cart-ada:a cup',
      '-H',
      'moldau.schedule.delay=200',
      '-H',
      'moldau.schedule.key=ada',
      '-H',
      'a=1',
    );
    assert.equal(await this.#run(['-C', '-t', topic, '-c', '1', '-f', '%k %s %h']), 'ada a cup a=1');
  }

  #run(args: readonly string[], input?: string): Promise<string> {
    return runCommand(this.#command, ['-b', this.#bootstrap, ...args], {
      input,
      awaitsData: args.includes('-C'),
    });
  }
}

/** Parses a record in FORMAT, or `% Group g rebalanced (memberid m): assigned: t [0], t [1]`. */
function parseLine(line: string): ToolEvent {
  const [partition, offset, timestamp, headers = '', key, ...value] = line.split('\t');
  if (key !== undefined) {
    return {
      record: {
        partition: Number(partition),
        offset: Number(offset),
        timestamp: Number(timestamp),
        headers: Object.fromEntries(headers.split(',').map((header) => header.split('='))) as Record<
          string,
          string
        >,
        key,
        value: value.join('\t'),
      },
    };
  }
  const rebalance = /^% Group .* rebalanced .*: (assigned|revoked): (.*)$/.exec(line);
  if (rebalance === null) return undefined;
  const partitions = Array.from(rebalance[2]?.matchAll(/ \[(\d+)\]/g) ?? [], ([, index]) => Number(index));
  return rebalance[1] === 'assigned' ? { assigned: partitions } : { revoked: partitions };
}
