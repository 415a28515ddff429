// Fills schedule topics with records that are expensive for the scheduler, which runs in the broker's
// process. The scheduler must still deliver the schedule of another topic.
import { connect } from '@moldau/client';
import { ErrorCode } from '@moldau/protocol';
import { buildBatch } from '@moldau/protocol/records';
import {
  encodeSchedule,
  MAX_SCHEDULE_HEADERS,
  MAX_SCHEDULE_ID_BYTES,
  MAX_SCHEDULE_MS,
  SCHEDULE_TOPIC_CONFIGS,
  type ScheduleRecord,
  scheduleTopicOf,
} from '@moldau/protocol/records/schedule';
import { checkErrors, createTopics, fetchPartition, produceBatch } from '../../../harness/requests.ts';
import { shuffled } from '../../../harness/shuffle.ts';
import { pollUntil } from '../../../harness/wait.ts';
import { WireClient } from '../../../harness/wire-client.ts';
import type { Attack, AttackHarness, CaseLabel } from '../harness.ts';

interface Flood {
  readonly topics: number;
  /** The number of batches for each topic. */
  readonly batches: number;
  /** The number of records in each batch. */
  readonly records: number;
  readonly schedule: Partial<ScheduleRecord>;
  /** The targets get these configs after they have accepted the schedules. */
  readonly laterConfigs?: Readonly<Record<string, string>>;
  /** Default: the index of the record in its topic. */
  readonly id?: (index: number) => string;
}

const DISTANT = { atMs: MAX_SCHEDULE_MS };
const FLOODS: Readonly<Record<string, Flood>> = {
  'tiny schedules that are all due': { topics: 1, batches: 2, records: 50_000, schedule: {} },
  'distant schedules with long ids': {
    topics: 1,
    batches: 30,
    records: 5000,
    schedule: { due: DISTANT },
    id: (index) => String(index).padStart(MAX_SCHEDULE_ID_BYTES),
  },
  'replacements of one due schedule': {
    topics: 1,
    batches: 100,
    records: 2000,
    schedule: {},
    id: () => 'id',
  },
  'compressed large values in many topics': {
    topics: 20,
    batches: 2,
    records: 4,
    schedule: { value: new Uint8Array(1_000_000) },
  },
  'as many headers as possible': {
    topics: 1,
    batches: 3,
    records: 450,
    schedule: { headers: Array.from({ length: MAX_SCHEDULE_HEADERS - 2 }, () => ({ key: '', value: null })) },
  },
  // The target accepts these schedules, and then gets a limit. The scheduler marks each one as failed.
  'schedules that the target rejects': {
    topics: 1,
    batches: 1,
    records: 200,
    schedule: { timestamp: 0, due: { delayMs: 2000 } },
    laterConfigs: { 'message.timestamp.before.max.ms': '3600000' },
  },
};

export const schedules: Attack = {
  name: 'schedules',
  weight: 1,
  short: 2,
  async run(harness) {
    const all = Object.entries(FLOODS);
    let done = 0;
    for (const [name, flood] of shuffled(all, harness.random)) {
      if (harness.exhausted) break;
      await harness.attempt(() => sendFlood(harness, name, flood));
      done++;
    }
    return `${done} of ${all.length} floods`;
  },
};

async function sendFlood(harness: AttackHarness, where: string, flood: Flood): Promise<void> {
  const label: CaseLabel = { api: 'Produce', where };
  const prefix = `scheduled-${harness.nextRequestId()}`;
  const targets = Array.from({ length: flood.topics }, (_, index) => `${prefix}-${index}`);
  const all = [...targets, `${prefix}-normal`];
  const batches = Array.from({ length: flood.batches }, (_, index) => encodeBatch(flood, index));
  using client = await WireClient.open(harness.broker.port);
  checkErrors('CreateTopics', await createTopics(client, all, 1));
  checkErrors(
    'CreateTopics',
    await createTopics(client, all.map(scheduleTopicOf), 1, SCHEDULE_TOPIC_CONFIGS),
  );
  const deliver = (offset: number, delayMs = 0): Promise<number> =>
    deliverNormalSchedule(client, `${prefix}-normal`, offset, delayMs);
  // The first delivery loads the scheduler's code, which is not part of the attack.
  const offset = await deliver(0);
  await harness.discardLatencies();
  for (const batch of batches)
    for (const target of targets)
      checkErrors('Produce', await produceBatch(client, scheduleTopicOf(target), [0], batch));
  if (flood.laterConfigs !== undefined) {
    await using kafka = connect({ brokers: [`127.0.0.1:${harness.broker.port}`] });
    for (const name of targets)
      await kafka.admin.configs.alter({ type: 'topic', name, set: flood.laterConfigs });
  }
  // With the same delay, the normal schedule is due after the flood.
  const { due } = flood.schedule;
  await deliver(offset, due !== undefined && 'delayMs' in due ? due.delayMs : 0);
  await harness.checkHealth(label);
}

/** Waits until the scheduler has committed a record after `offset`. Returns the topic's new end offset. */
async function deliverNormalSchedule(
  client: WireClient,
  target: string,
  offset: number,
  delayMs: number,
): Promise<number> {
  const batch = encodeBatch({ records: 1, schedule: { due: { delayMs } } }, 0);
  checkErrors('Produce', await produceBatch(client, scheduleTopicOf(target), [0], batch));
  const { lastStableOffset } = await pollUntil(
    'the delivery of a normal schedule',
    () => fetchPartition(client, target, 0, offset, 1000),
    (found) => found.errorCode === ErrorCode.NONE && found.lastStableOffset > offset,
  );
  return lastStableOffset;
}

function encodeBatch(
  { records, schedule, id = String }: Omit<Flood, 'topics' | 'batches'>,
  batch: number,
): Uint8Array {
  const content = encodeSchedule({ due: { delayMs: 0 }, key: null, value: null, headers: [], ...schedule });
  const timestamp = Date.now();
  return buildBatch({
    codec: 'zstd',
    records: Array.from({ length: records }, (_, index) => ({
      timestamp,
      key: Buffer.from(id(batch * records + index)),
      ...content,
    })),
  });
}
