// Runs a group member from a third-party client in its own process, and parses its assignment from its
// output.
import { join } from 'node:path';
import { ProgramProcess } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { debianCommand } from '../../../harness/missing-tool.ts';

export interface MemberOptions {
  readonly brokers: readonly string[];
  readonly group: string;
  readonly topic: string;
  readonly protocol: 'classic' | 'consumer';
  /** `default` uses the default assignors of the library. */
  readonly assignor: 'cooperative-sticky' | 'range' | 'default';
  /** Called with the value of each record before it is committed. */
  readonly onRecord?: (value: string) => void;
}

/**
 * The time allowed for a graceful stop. The final commit may have to wait for a rebalance that waits for a
 * dead member.
 */
const STOP_TIMEOUT_MS = 120_000;

export class ThirdPartyMember {
  readonly #process: ProgramProcess;
  /** The output lines, for failure messages. */
  readonly lines: string[] = [];
  #owned: readonly string[] = [];

  constructor(
    command: readonly string[],
    parseAssignment: (line: string, before: readonly string[]) => readonly string[],
    onRecord: (value: string) => void = () => {},
  ) {
    const onLine = (line: string): void => {
      if (line.startsWith('SAW ')) return onRecord(line.slice('SAW '.length));
      this.lines.push(line);
      this.#owned = parseAssignment(line, this.#owned);
    };
    this.#process = new ProgramProcess({ name: 'the member', command, onLine, onErrorLine: onLine });
  }

  /** The assigned partitions, as `topic-partition`. */
  get owned(): readonly string[] {
    return this.#owned;
  }

  /** Sends SIGKILL, so the member does not leave the group. */
  kill(): Promise<void> {
    return this.#process.kill();
  }

  /** Stops the member gracefully, so it leaves the group. Resolves to a description of the exit. */
  stop(): Promise<string> {
    this.#process.writeLine('');
    return this.#process.stop(STOP_TIMEOUT_MS, 'SIGTERM');
  }
}

/**
 * Compiles the Java member.
 *
 * @throws MissingToolError
 */
export function installJavaMembers(): Promise<JavaPrograms> {
  return JavaPrograms.install('java-groups', join(import.meta.dirname, 'java'));
}

/**
 * Starts a Java consumer.
 *
 * @throws MissingToolError
 */
export async function javaMember(options: MemberOptions): Promise<ThirdPartyMember> {
  const programs = await installJavaMembers();
  const { brokers, group, topic, protocol, assignor, onRecord } = options;
  const args = [brokers.join(','), group, topic, protocol, assignor, onRecord === undefined ? '' : 'records'];
  return new ThirdPartyMember(
    programs.command('GroupMember', args, 'warn', '128m'),
    (line, before) => (line.startsWith('OWNS') ? line.split(' ').slice(1) : before),
    onRecord,
  );
}

/**
 * Starts a librdkafka consumer through kcat.
 *
 * @throws MissingToolError
 */
export async function librdkafkaMember(options: MemberOptions): Promise<ThirdPartyMember> {
  const kcat = await debianCommand('kcat');
  const { brokers, group, topic, assignor, onRecord } = options;
  const config = {
    ...(assignor === 'default' ? {} : { 'partition.assignment.strategy': assignor }),
    'session.timeout.ms': '6000',
    'heartbeat.interval.ms': '300',
    'enable.auto.commit': String(onRecord !== undefined),
    'auto.commit.interval.ms': '200',
    'auto.offset.reset': 'earliest',
  };
  const flags = Object.entries(config).flatMap(([name, value]) => ['-X', `${name}=${value}`]);
  // kcat reports assignments in these two forms:
  //
  //   % Group g rebalanced (memberid m): assigned: topic [0], topic [3]
  //   % Group g rebalanced: incremental assignment of 2 partition(s) (memberid m, ...): topic [0], topic [3]
  const format = onRecord === undefined ? [] : ['-u', '-f', 'SAW %s\\n'];
  const command = [kcat, '-b', brokers.join(','), ...flags, ...format, '-G', group, topic];
  const parseAssignment = (line: string, before: readonly string[]): readonly string[] => {
    const change = /rebalanced.*?(assign|revo)[^(:]*(?:\(s\) \(.*?\))?: (.*)$/u.exec(line);
    if (change === null) return before;
    const named = [...change[2]!.matchAll(/(\S+) \[(\d+)\]/gu)].map((match) => `${match[1]}-${match[2]}`);
    if (change[1] === 'assign') return [...new Set([...before, ...named])].toSorted();
    return before.filter((partition) => !named.includes(partition));
  };
  return new ThirdPartyMember(command, parseAssignment, onRecord);
}
