// Java consumers (KIP-848 protocol) and share consumers (KIP-932) read a topic while the broker is killed and
// members are killed, added and paused. For both group types, the test checks that:
//
// - Every record is delivered, and the group's lag reaches zero.
// - A committed or accepted record is not delivered again, and a share group never accepts a record twice.
//   Redelivery is tolerated shortly after a fault, because clients still return records that they fetched
//   before it.
import { connect } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated';
import { ProgramProcess, waitUntil } from '@moldau/runtime/test-support';
import type { CopyResult } from './exactly-once-copy.ts';
import { JavaPrograms } from './java-programs.ts';
import { killDuringWork, Progress } from './kill-during-work.ts';
import {
  startBrokerUnderTest,
  type BrokerUnderTestOptions,
  type KillableBroker,
  type BrokerUnderTest,
} from '../../harness/broker-under-test.ts';
import { withViolations } from '../../harness/suite.ts';
import { TopicTool, type TopicRecord } from './topic-tool.ts';

export const GROUP_KINDS = ['consumer', 'share'] as const;
export type GroupKind = (typeof GROUP_KINDS)[number];

const PARTITIONS = 4;
const MEMBERS = 3;
const TIMEOUT_MS = 150_000;
/** How long after a fault members may still return records that they fetched before it. */
const STALE_MS = 10_000;
const KILLED_AT = 0.2;
const PAUSED_AT = 0.5;
const PAUSE_MS = 15_000;
/** With these configs, a paused member's session and record locks expire well within the pause. */
const BROKER_CONFIGS = [
  ...['consumer', 'share'].flatMap((kind) => [
    `group.${kind}.min.session.timeout.ms=1000`,
    `group.${kind}.session.timeout.ms=10000`,
    `group.${kind}.min.heartbeat.interval.ms=500`,
    `group.${kind}.heartbeat.interval.ms=1000`,
  ]),
  'group.share.record.lock.duration.ms=10000',
  'group.share.min.record.lock.duration.ms=1000',
];
const POLL_MS = 500;

export interface GroupReadersOptions {
  readonly records: number;
  readonly kills: number;
  readonly seed: number;
  readonly broker: BrokerUnderTestOptions;
  readonly print: (line: string) => void;
}

/** Tracks the deliveries and commits that members report. */
export class DeliveryTracker {
  readonly violations: string[] = [];
  readonly #kind: GroupKind;
  /** When each record was committed or accepted, by `partition:offset`. */
  readonly #done = new Map<string, number>();
  readonly #delivered = new Set<string>();
  #lastFaultAt = -Infinity;

  constructor(kind: GroupKind) {
    this.#kind = kind;
  }

  /** Waits for the fault and records when it ended. */
  async trackFault(fault: Promise<void>): Promise<void> {
    await fault;
    this.#lastFaultAt = Date.now();
  }

  /** Processes an output line of GroupReader. Returns the number of records delivered for the first time. */
  record(line: string): number {
    const [verb, at = '0', ...positions] = line.split(' ');
    const before = this.#delivered.size;
    for (const position of positions) {
      const doneAt = this.#done.get(position);
      if (verb === 'GOT') {
        this.#delivered.add(position);
        if (doneAt !== undefined && doneAt < Number(at) && Number(at) > this.#lastFaultAt + STALE_MS)
          this.violations.push(
            `${position} was delivered ${Number(at) - doneAt} ms after it was acknowledged`,
          );
      } else if (verb === 'DONE') {
        if (doneAt !== undefined && this.#kind === 'share')
          this.violations.push(`${position} was accepted twice`);
        this.#done.set(position, Number(at));
      }
    }
    return this.#delivered.size - before;
  }
}

/** @throws MissingToolError if Java is not installed */
export async function runGroupReaders(kind: GroupKind, options: GroupReadersOptions): Promise<CopyResult> {
  const programs = await JavaPrograms.install('java-client');
  const broker = await startBrokerUnderTest({ ...options.broker, configs: BROKER_CONFIGS });
  try {
    return await read(kind, options, broker, programs);
  } finally {
    await broker.stop();
  }
}

async function read(
  kind: GroupKind,
  { records, kills, seed, print }: GroupReadersOptions,
  broker: BrokerUnderTest,
  programs: JavaPrograms,
): Promise<CopyResult> {
  const topic = `${kind}-${process.pid}-${Date.now()}`;
  await fill(new TopicTool(programs, broker.bootstrap), topic, records);
  const progress = new Progress(records);
  const tracker = new DeliveryTracker(kind);
  const members: ProgramProcess[] = [];
  const join = (): void => {
    const number = members.length + 1;
    const args = [broker.bootstrap, kind, topic, topic, `${seed + number}`];
    members.push(
      new ProgramProcess({
        name: `member ${number}`,
        command: programs.command('GroupReader', args),
        onLine: (line) => progress.add(tracker.record(line)),
        onFailure: (error) => progress.fail(error),
      }),
    );
  };
  for (let member = 0; member < MEMBERS; member++) join();
  const random = new SeededRandom(seed);
  const killBroker = async (killable: KillableBroker): Promise<void> => {
    const tracked = {
      log: killable.log,
      kill: () => tracker.trackFault(killable.kill()),
      start: () => tracker.trackFault(killable.start()),
    };
    await killDuringWork({ broker: tracked, kills, progress, random, print, timeoutMs: TIMEOUT_MS });
  };
  try {
    await Promise.all([
      broker.process && killBroker(broker.process),
      injectMemberFaults(members, join, progress, tracker),
    ]);
    await progress.waitUntilAbove(records - 1, TIMEOUT_MS);
    await waitForZeroLag(kind, broker.bootstrap, topic);
    for (const member of members) await member.stop();
  } catch (error) {
    for (const member of members) print(`  ${member.name}: ${member.log.slice(-1500)}`);
    throw withViolations(error, tracker.violations);
  } finally {
    await Promise.all(members.map((member) => member.kill()));
  }
  return {
    violations: tracker.violations,
    summary: `${records} records, ${MEMBERS} members, ${kills} kills`,
  };
}

async function fill(tool: TopicTool, topic: string, records: number): Promise<void> {
  await tool.create(topic, PARTITIONS);
  const timestamp = Date.now();
  const record = (index: number): TopicRecord => ({
    partition: index % PARTITIONS,
    timestamp,
    key: `${index}`,
    value: 'x',
  });
  await tool.write(
    topic,
    Array.from({ length: records }, (_, index) => record(index)),
  );
}

/** Kills one member and adds a new one. Then pauses a member until its work has been reassigned. */
async function injectMemberFaults(
  members: readonly ProgramProcess[],
  join: () => void,
  progress: Progress,
  tracker: DeliveryTracker,
): Promise<void> {
  const [first, second] = members;
  await progress.waitUntilAbove(progress.total * KILLED_AT, TIMEOUT_MS);
  await first?.kill();
  join();
  await progress.waitUntilAbove(progress.total * PAUSED_AT, TIMEOUT_MS);
  if (second !== undefined) await tracker.trackFault(second.pause(PAUSE_MS));
}

/** Resolves once the group's lag is zero. */
async function waitForZeroLag(kind: GroupKind, bootstrap: string, group: string): Promise<void> {
  await using kafka = connect({ brokers: bootstrap.split(',') });
  const { admin } = kafka;
  let lags: unknown[] = [];
  await waitUntil(
    async () => {
      lags =
        kind === 'share'
          ? (await admin.shareGroups.offsets(group)).map(({ lag }) => lag)
          : (await admin.groups.lag(group)).partitions.map(({ lag }) => lag);
      return lags.length === PARTITIONS && lags.every((lag) => lag === 0);
    },
    {
      timeoutMs: TIMEOUT_MS,
      intervalMs: POLL_MS,
      message: () => `the group still has lag: ${lags.join(', ')}`,
    },
  );
}
