// Java consumers (KIP-848 protocol) and share consumers (KIP-932) read a topic while the broker is killed and
// members are killed, added and paused. For both group types, the test checks that:
//
// - Every record is delivered, and the group's lag reaches zero.
// - A committed or accepted record is not delivered again, and a share group never accepts a record twice.
//   Redelivery is tolerated shortly after a fault, because clients still return records that they fetched
//   before it.
import { connect } from '@moldau/client';
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { CopyResult } from './exactly-once-copy.ts';
import { JavaPrograms } from './java-programs.ts';
import { killUnderWay, Progress } from './kills-under-way.ts';
import { ProgramProcess } from './program-process.ts';
import { startTestedBroker, type BrokerChoice, type Mortal, type TestedBroker } from './tested-broker.ts';
import { TopicTool, type TopicRecord } from './topic-tool.ts';

export const GROUP_KINDS = ['consumer', 'share'] as const;
export type GroupKind = (typeof GROUP_KINDS)[number];

const PARTITIONS = 4;
const MEMBERS = 3;
const PATIENCE_MS = 150_000;
/** How long after a fault members may still return records that they fetched before it. */
const STALE_MS = 10_000;
const KILLED_AT = 0.2;
const PAUSED_AT = 0.5;
const PAUSE_MS = 15_000;
/** With these configs, a paused member's session and record locks expire well within the pause. */
const SETTINGS = [
  ...['consumer', 'share'].flatMap((kind) => [
    `group.${kind}.min.session.timeout.ms=1000`,
    `group.${kind}.session.timeout.ms=10000`,
    `group.${kind}.min.heartbeat.interval.ms=500`,
    `group.${kind}.heartbeat.interval.ms=1000`,
  ]),
  'group.share.record.lock.duration.ms=10000',
  'group.share.min.record.lock.duration.ms=1000',
];
const LOOK_MS = 500;

export interface GroupReadersOptions {
  readonly records: number;
  readonly kills: number;
  readonly seed: number;
  readonly broker: BrokerChoice;
  readonly say: (line: string) => void;
}

/** Tracks the deliveries and commits that members report. */
export class Ledger {
  readonly violations: string[] = [];
  readonly #kind: GroupKind;
  /** When each record was committed or accepted, by `partition:offset`. */
  readonly #done = new Map<string, number>();
  readonly #delivered = new Set<string>();
  #disturbedAt = -Infinity;

  constructor(kind: GroupKind) {
    this.#kind = kind;
  }

  /** Waits for the fault and records when it ended. */
  async during(fault: Promise<void>): Promise<void> {
    await fault;
    this.#disturbedAt = Date.now();
  }

  /** Processes an output line of GroupReader. Returns the number of records delivered for the first time. */
  note(line: string): number {
    const [what, at = '0', ...places] = line.split(' ');
    const before = this.#delivered.size;
    for (const place of places) {
      const doneAt = this.#done.get(place);
      if (what === 'GOT') {
        this.#delivered.add(place);
        if (doneAt !== undefined && doneAt < Number(at) && Number(at) > this.#disturbedAt + STALE_MS)
          this.violations.push(`${place} was delivered ${Number(at) - doneAt} ms after it was acknowledged`);
      } else if (what === 'DONE') {
        if (doneAt !== undefined && this.#kind === 'share')
          this.violations.push(`${place} was accepted twice`);
        this.#done.set(place, Number(at));
      }
    }
    return this.#delivered.size - before;
  }
}

/** @throws MissingTool if Java is not installed */
export async function runGroupReaders(kind: GroupKind, options: GroupReadersOptions): Promise<CopyResult> {
  const programs = await JavaPrograms.install('java-client');
  const broker = await startTestedBroker({ ...options.broker, settings: SETTINGS });
  try {
    return await read(kind, options, broker, programs);
  } finally {
    await broker.end();
  }
}

async function read(
  kind: GroupKind,
  { records, kills, seed, say }: GroupReadersOptions,
  broker: TestedBroker,
  programs: JavaPrograms,
): Promise<CopyResult> {
  const topic = `${kind}-${process.pid}-${Date.now()}`;
  await fill(new TopicTool(programs, broker.bootstrap), topic, records);
  const progress = new Progress(records);
  const ledger = new Ledger(kind);
  const members: ProgramProcess[] = [];
  const join = (): void => {
    const number = members.length + 1;
    const args = [broker.bootstrap, kind, topic, topic, `${seed + number}`];
    members.push(
      new ProgramProcess({
        name: `member ${number}`,
        command: programs.command('GroupReader', args),
        onLine: (line) => progress.add(ledger.note(line)),
        onFailure: (error) => progress.fail(error),
      }),
    );
  };
  for (let member = 0; member < MEMBERS; member++) join();
  const random = new SeededRandom(seed);
  const killBroker = async (mortal: Mortal): Promise<void> => {
    const noted = {
      log: mortal.log,
      kill: () => ledger.during(mortal.kill()),
      start: () => ledger.during(mortal.start()),
    };
    await killUnderWay({ broker: noted, kills, progress, random, say, patienceMs: PATIENCE_MS });
  };
  try {
    await Promise.all([
      broker.process && killBroker(broker.process),
      disturbMembers(members, join, progress, ledger),
    ]);
    await progress.exceeds(records - 1, PATIENCE_MS);
    await nothingLeft(kind, broker.bootstrap, topic);
    for (const member of members) await member.stop();
  } catch (error) {
    for (const member of members) say(`  ${member.name}: ${member.log.slice(-1500)}`);
    throw error;
  } finally {
    await Promise.all(members.map((member) => member.kill()));
  }
  return { violations: ledger.violations, figures: `${records} records, ${MEMBERS} members, ${kills} kills` };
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
async function disturbMembers(
  members: readonly ProgramProcess[],
  join: () => void,
  progress: Progress,
  ledger: Ledger,
): Promise<void> {
  const [first, second] = members;
  await progress.exceeds(progress.total * KILLED_AT, PATIENCE_MS);
  await first?.kill();
  join();
  await progress.exceeds(progress.total * PAUSED_AT, PATIENCE_MS);
  if (second !== undefined) await ledger.during(second.pause(PAUSE_MS));
}

/** Resolves once the group's lag is zero. */
async function nothingLeft(kind: GroupKind, bootstrap: string, group: string): Promise<void> {
  await using kafka = connect({ brokers: bootstrap.split(',') });
  const { admin } = kafka;
  for (const end = Date.now() + PATIENCE_MS; ;) {
    const lags =
      kind === 'share'
        ? (await admin.shareGroups.offsets(group)).map(({ lag }) => lag)
        : (await admin.groups.lag(group)).partitions.map(({ lag }) => lag);
    if (lags.length === PARTITIONS && lags.every((lag) => lag === 0)) return;
    if (Date.now() > end) throw new Error(`the group still has lag: ${lags.join(', ')}`);
    await new Promise((resolve) => setTimeout(resolve, LOOK_MS));
  }
}
