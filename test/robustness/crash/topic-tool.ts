// Writes and reads topics with the official Java client, through java/TopicTool.java.
import type { JavaPrograms } from './java-programs.ts';

/** Ends a tool that hangs, or whose topic grows forever. */
const MAX_RUN_MS = 900_000;

export interface TopicRecord {
  readonly partition: number;
  readonly timestamp: number;
  readonly key: string;
  readonly value: string;
}

export interface ReadRecord extends TopicRecord {
  readonly offset: number;
}

export class TopicTool {
  readonly #programs: JavaPrograms;
  readonly #bootstrap: string;

  constructor(programs: JavaPrograms, bootstrap: string) {
    this.#programs = programs;
    this.#bootstrap = bootstrap;
  }

  async create(topic: string, partitions: number): Promise<void> {
    await this.#run(['create', this.#bootstrap, topic, String(partitions)]);
  }

  /** Keys and values must not contain tabs or line breaks. */
  async write(topic: string, records: readonly TopicRecord[]): Promise<void> {
    const lines = records.map(
      (record) => `${record.partition}\t${record.timestamp}\t${record.key}\t${record.value}\n`,
    );
    await this.#run(['write', this.#bootstrap, topic], lines.join(''));
  }

  /**
   * Waits for `count` records and returns all committed records in partition order. Rejects if none arrives
   * for `seconds`, or if a transaction stays open for that long.
   */
  async read(topic: string, count: number, seconds: number): Promise<ReadRecord[]> {
    const text = await this.#run(['read', this.#bootstrap, topic, String(count), String(seconds)]);
    const lines = text.split('\n').filter((line) => line !== '');
    return lines.map((line) => {
      const [partition = '', offset = '', timestamp = '', key = '', value = ''] = line.split('\t');
      return { partition: +partition, offset: +offset, timestamp: +timestamp, key, value };
    });
  }

  /** Resolves once the group has committed the end offset of every partition of the topic. */
  async awaitGroup(group: string, topic: string, seconds: number): Promise<void> {
    await this.#run(['group', this.#bootstrap, group, topic, String(seconds)]);
  }

  #run(args: readonly string[], input = ''): Promise<string> {
    return this.#programs.run('TopicTool', args, input, MAX_RUN_MS);
  }
}
