// Kafka's command-line tools, which exercise the Java producer, consumer and admin client.
import {
  type ClientFactory,
  type Codec,
  type InteropClient,
  type JoinOptions,
  type Member,
  type RowRange,
  type Scenario,
  SESSION_TIMEOUT_MS,
} from '../client.ts';
import { readRows, type Row, rowsFile } from '../dataset.ts';
import { javaScenarios } from '../java/java-scenarios.ts';
import { JavaTools, parseOffsets } from '../java/tools.ts';
import { StreamingMember, type ToolEvent } from '../streaming-member.ts';

export const javaTools: ClientFactory = {
  name: 'java-tools',
  async prepare(bootstrap) {
    return new JavaToolsClient(javaTools.name, await JavaTools.install(bootstrap));
  },
};

/** The previous Kafka release. Its clients use the API versions that 4.4 superseded. */
export const previousJavaTools: ClientFactory = {
  name: 'java-tools-4.3',
  async prepare(bootstrap) {
    return new JavaToolsClient(previousJavaTools.name, await JavaTools.install(bootstrap, '4.3.1'));
  },
};

class JavaToolsClient implements InteropClient {
  readonly name: string;
  readonly version: string;
  readonly codecs: Readonly<Record<Codec, true | string>> = {
    none: true,
    gzip: true,
    snappy: true,
    lz4: true,
    zstd: true,
  };
  readonly unsupported: Readonly<Record<string, string>> = {};
  readonly extraScenarios: readonly Scenario[];
  readonly #tools: JavaTools;

  constructor(name: string, tools: JavaTools) {
    this.name = name;
    this.#tools = tools;
    this.version = tools.version;
    this.extraScenarios = javaScenarios(tools);
  }

  headersFor(row: Row): Readonly<Record<string, string>> {
    return row.headers;
  }

  async createTopic(topic: string, partitions: number): Promise<void> {
    await this.#tools.run('topics', ['--create', '--topic', topic, '--partitions', String(partitions)]);
  }

  async partitionCount(topic: string): Promise<number> {
    const text = await this.#tools.run('topics', ['--describe', '--topic', topic]);
    return Number(/PartitionCount: (\d+)/.exec(text)?.[1] ?? 0);
  }

  async addPartitions(topic: string, total: number): Promise<void> {
    await this.#tools.run('topics', ['--alter', '--topic', topic, '--partitions', String(total)]);
  }

  async produce(topic: string, codec: Codec, range: RowRange): Promise<void> {
    const rows = await readRows(rowsFile, range.from, range.to);
    const lines = rows.map(({ headers, key, value }) => {
      const fields = Object.entries(headers).map(([name, text]) => `${name}:${text}`);
      return `${fields.join(',')}\t${key}\t${value}\n`;
    });
    const reader = ['--reader-property', 'parse.key=true', '--reader-property', 'parse.headers=true'];
    const args = [
      '--topic',
      topic,
      '--compression-codec',
      codec,
      '--command-property',
      'acks=all',
      ...reader,
    ];
    await this.#tools.run('producer', args, lines.join(''));
  }

  async offsetsForTime(topic: string, timestamp: number): Promise<ReadonlyMap<number, number>> {
    return parseOffsets(await this.#tools.run('offsets', ['--topic', topic, '--time', String(timestamp)]));
  }

  async committed(group: string, topic: string): Promise<ReadonlyMap<number, number>> {
    const text = await this.#tools.run('groups', ['--describe', '--group', group, '--offsets']);
    const rows = text.split('\n').map((line) => line.trim().split(/\s+/));
    return new Map(
      rows.filter((row) => row[1] === topic).map((row) => [Number(row[2]), Number(row[3])] as const),
    );
  }

  async join(options: JoinOptions): Promise<Member> {
    const { topic, group, commits, startAt } = options;
    if (startAt !== undefined) {
      // The console consumer can seek in only one partition, so reset the group's offsets to the timestamp
      // instead.
      const datetime = new Date(startAt.timestamp).toISOString().replace('Z', '');
      const reset = ['--reset-offsets', '--to-datetime', datetime, '--execute'];
      await this.#tools.run('groups', ['--group', group, '--topic', topic, ...reset]);
    }
    const properties = [
      `enable.auto.commit=${commits}`,
      `session.timeout.ms=${SESSION_TIMEOUT_MS}`,
      'heartbeat.interval.ms=500',
      'metadata.max.age.ms=1000',
    ].flatMap((property) => ['--command-property', property]);
    const format = ['timestamp', 'partition', 'offset', 'headers', 'key', 'value'].flatMap((field) => {
      return ['--formatter-property', `print.${field}=true`];
    });
    const args = ['--topic', topic, '--group', group, '--from-beginning', ...properties, ...format];
    return new StreamingMember(this.#tools.java, this.#tools.consoleConsumer(args), parseLine);
  }

  close(): Promise<void> {
    return this.#tools.close();
  }
}

/**
 * Parses a tab-separated record (`CreateTime:1700000000000 Partition:0 Offset:5 row:5,source:x KEY VALUE`) or
 * a rebalance log line.
 */
function parseLine(line: string): ToolEvent {
  const [time, partition, offset, headers = '', key = '', ...value] = line.split('\t');
  if (time !== undefined && offset?.startsWith('Offset:') === true) {
    return {
      record: {
        partition: numberAfterColon(partition),
        offset: numberAfterColon(offset),
        timestamp: numberAfterColon(time),
        headers: Object.fromEntries(headers.split(',').map((header) => header.split(':'))) as Record<
          string,
          string
        >,
        key,
        value: value.join('\t'),
      },
    };
  }
  const rebalance =
    /\] (Adding newly assigned|Revoke previously assigned|Lost previously assigned) partitions:? \[?(.*?)\]?$/.exec(
      line,
    );
  if (rebalance === null) return undefined;
  const partitions = Array.from(rebalance[2]?.matchAll(/-(\d+)(?:,|$)/g) ?? [], ([, index]) => Number(index));
  return rebalance[1]?.startsWith('Adding') === true ? { assigned: partitions } : { revoked: partitions };
}

function numberAfterColon(text: string | undefined): number {
  return Number(text?.slice(text.indexOf(':') + 1));
}
