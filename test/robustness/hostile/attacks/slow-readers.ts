// Clients that request a lot of data and read it slowly or not at all. Unread responses must not accumulate
// in the broker's memory, and a slow but well-behaved client must still receive its response.
import {
  fetchRequest,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import { RawConnection } from '../../../harness/raw-connection.ts';
import { stimulusDelay } from '../../../harness/stimulus-delay.ts';
import { readResponse } from '../exchange.ts';
import { fillTopic } from '../fixture.ts';
import type { Attack, AttackHarness } from '../harness.ts';
import { plausibleRequest } from '../plausible-requests.ts';
import { apiName } from '../request-shape.ts';

const TOPIC = 'much';
const PARTITIONS = 50;
const MB_PER_PARTITION = 1;
const NON_READERS = 40;
const FETCH_VERSION = 12;
/** Requests per non-reading connection. */
const PIPELINED = 300;
/** How long the clients do not read. A broker that buffers responses can build them in this time. */
const STALL_MS = 3000;
/** Reading 64 KB at this interval is about 6 MB/s. */
const READ_INTERVAL_MS = 10;
const TIMEOUT_MS = 10_000;

export const slowReaders: Attack = {
  name: 'slow-readers',
  weight: 2,
  short: 2,
  async run(harness) {
    await harness.attempt(() => unreadFetches(harness));
    const fetches = `${NON_READERS} fetches of ${PARTITIONS * MB_PER_PARTITION} MB`;
    if (harness.exhausted) return fetches;
    await harness.attempt(() => unreadPipelines(harness));
    return `${fetches}, ${PIPELINED} requests of each API`;
  },
};

async function unreadFetches(harness: AttackHarness): Promise<void> {
  await fillTopic(harness.broker.port, TOPIC, PARTITIONS, MB_PER_PARTITION);
  const slow = await RawConnection.open(harness.broker.port);
  slow.readSlowly(READ_INTERVAL_MS);
  await slow.send(fetchAll(0));
  const nonReaders = await Promise.all(
    Array.from({ length: NON_READERS }, (_, first) => sendWithoutReading(harness, [fetchAll(first)])),
  );
  await stimulusDelay(STALL_MS);
  const label = { api: 'Fetch', version: FETCH_VERSION, where: 'unread responses' };
  const response = await readResponse(harness, slow, TIMEOUT_MS);
  if (response.kind !== 'frame' || response.bytes.length < MB_PER_PARTITION * 1_000_000) {
    const detail = response.kind === 'frame' ? `${response.bytes.length} bytes` : response.kind;
    harness.findings.add({
      ...label,
      kind: response.kind === 'frame' ? 'invalid response' : 'no response',
      where: 'a slow reader among non-reading clients',
      detail,
    });
  }
  await harness.checkHealth({ ...label, amount: `${NON_READERS} of ${PARTITIONS * MB_PER_PARTITION} MB` });
  for (const connection of [slow, ...nonReaders]) connection[Symbol.dispose]();
}

async function unreadPipelines(harness: AttackHarness): Promise<void> {
  const connections = harness.apis.map((api) => {
    const version = api.request.versions.at(-1) as number;
    const frames = Array.from({ length: PIPELINED }, () => plausibleRequest(harness, { api, version }));
    return sendWithoutReading(harness, frames);
  });
  const all = await Promise.all(connections);
  await stimulusDelay(STALL_MS);
  const names = harness.apis.length > 1 ? 'every API' : apiName(harness.apis[0] as (typeof harness.apis)[0]);
  await harness.checkHealth({ api: names, where: 'unread responses', amount: `${PIPELINED} of each` });
  for (const connection of all) connection[Symbol.dispose]();
}

/** Sends as much as the broker accepts, and never reads. */
async function sendWithoutReading(
  harness: AttackHarness,
  frames: readonly Uint8Array[],
): Promise<RawConnection> {
  const connection = await RawConnection.open(harness.broker.port);
  connection.stopReading();
  await connection.send(Buffer.concat(frames), STALL_MS);
  return connection;
}

/** Fetches all partitions in full. The partition order is rotated, so that no two responses are identical. */
function fetchAll(first: number): Uint8Array {
  const partitions = Array.from({ length: PARTITIONS }, (_, index) =>
    newFetchPartition({ partition: (first + index) % PARTITIONS, partitionMaxBytes: 2 ** 31 - 1 }),
  );
  const topics = [newFetchTopic({ topic: TOPIC, partitions })];
  const request = newFetchRequest({ maxWaitMs: 0, minBytes: 1, sessionEpoch: -1, topics });
  return encodeRequestFrame(fetchRequest, request, FETCH_VERSION, first, 'hostile');
}
