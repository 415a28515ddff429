// Runs a group member from a third-party client in its own process, and parses its assignment from its
// output.
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { JavaPrograms } from '../../crash/java-programs.ts';
import { needCommand } from '../../interop/missing-tool.ts';

export interface MemberOptions {
  readonly brokers: readonly string[];
  readonly group: string;
  readonly topic: string;
  readonly protocol: 'classic' | 'consumer';
  /** `default` uses the default assignors of the library. */
  readonly assignor: 'cooperative-sticky' | 'range' | 'default';
  /** Called with the value of each record before it is committed. */
  readonly saw?: (value: string) => void;
}

/**
 * The time allowed for a graceful stop. The final commit may have to wait for a rebalance that waits for a
 * dead member.
 */
const STOP_LIMIT = 12_000;

export class ForeignMember {
  readonly #process: ChildProcess;
  /** The output lines, for failure messages. */
  readonly lines: string[] = [];
  #owned: readonly string[] = [];

  constructor(
    command: readonly string[],
    ownedAfter: (line: string, before: readonly string[]) => readonly string[],
    saw: (value: string) => void = () => {},
  ) {
    const [program = '', ...args] = command;
    this.#process = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    for (const stream of [this.#process.stdout!, this.#process.stderr!]) {
      createInterface({ input: stream }).on('line', (line) => {
        if (line.startsWith('SAW ')) {
          saw(line.slice('SAW '.length));
          return;
        }
        this.lines.push(line);
        this.#owned = ownedAfter(line, this.#owned);
      });
    }
  }

  /** The assigned partitions, as `topic-partition`. */
  get owned(): readonly string[] {
    return this.#owned;
  }

  /** Sends SIGKILL, so the member does not leave the group. */
  async kill(): Promise<void> {
    if (this.#process.exitCode !== null) return;
    const ended = once(this.#process, 'close');
    this.#process.kill('SIGKILL');
    await ended;
  }

  /** Stops the member gracefully, so it leaves the group. */
  async stop(): Promise<void> {
    if (this.#process.exitCode !== null) return;
    const ended = once(this.#process, 'close');
    this.#process.stdin!.end('\n');
    const giveUp = setTimeout(() => this.#process.kill('SIGTERM'), STOP_LIMIT);
    await ended;
    clearTimeout(giveUp);
  }
}

/**
 * Compiles the Java member.
 *
 * @throws MissingTool
 */
export function installJavaMembers(): Promise<JavaPrograms> {
  return JavaPrograms.install('java-groups', join(import.meta.dirname, 'java'));
}

/**
 * Starts a Java consumer.
 *
 * @throws MissingTool
 */
export async function javaMember(options: MemberOptions): Promise<ForeignMember> {
  const programs = await installJavaMembers();
  const { brokers, group, topic, protocol, assignor, saw } = options;
  const args = [brokers.join(','), group, topic, protocol, assignor, saw === undefined ? '' : 'records'];
  return new ForeignMember(
    programs.command('GroupMember', args, 'warn', '128m'),
    (line, before) => (line.startsWith('OWNS') ? line.split(' ').slice(1) : before),
    saw,
  );
}

/**
 * Starts a librdkafka consumer through kcat.
 *
 * @throws MissingTool
 */
export async function librdkafkaMember(options: MemberOptions): Promise<ForeignMember> {
  const kcat = needCommand(['kcat'], 'run a librdkafka group member');
  const { brokers, group, topic, assignor, saw } = options;
  const settings = {
    ...(assignor === 'default' ? {} : { 'partition.assignment.strategy': assignor }),
    'session.timeout.ms': '6000',
    'heartbeat.interval.ms': '300',
    'enable.auto.commit': String(saw !== undefined),
    'auto.commit.interval.ms': '200',
    'auto.offset.reset': 'earliest',
  };
  const flags = Object.entries(settings).flatMap(([name, value]) => ['-X', `${name}=${value}`]);
  // kcat reports assignments in these two forms:
  //
  //   % Group g rebalanced (memberid m): assigned: topic [0], topic [3]
  //   % Group g rebalanced: incremental assignment of 2 partition(s) (memberid m, ...): topic [0], topic [3]
  const format = saw === undefined ? [] : ['-u', '-f', 'SAW %s\\n'];
  const command = [kcat, '-b', brokers.join(','), ...flags, ...format, '-G', group, topic];
  const ownedAfter = (line: string, before: readonly string[]): readonly string[] => {
    const change = /rebalanced.*?(assign|revo)[^(:]*(?:\(s\) \(.*?\))?: (.*)$/u.exec(line);
    if (change === null) return before;
    const named = [...change[2]!.matchAll(/(\S+) \[(\d+)\]/gu)].map((match) => `${match[1]}-${match[2]}`);
    if (change[1] === 'assign') return [...new Set([...before, ...named])].toSorted();
    return before.filter((partition) => !named.includes(partition));
  };
  return new ForeignMember(command, ownedAfter, saw);
}
