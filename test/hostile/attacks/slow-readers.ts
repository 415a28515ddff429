// Clients that request a lot of data and read it slowly or not at all. Unread responses must not accumulate
// in the broker's memory, and a slow but well-behaved client must still receive its response.
import {
  fetchRequest,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/generated/fetch.ts';
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import type { Arena } from '../arena.ts';
import type { Attack } from '../attack.ts';
import { apiName } from '../attacked-api.ts';
import { Connection } from '../connection.ts';
import { patientAnswer } from '../exchange.ts';
import { fillTopic } from '../fill-topic.ts';
import { plausibleRequest } from '../plausible-request.ts';

const TOPIC = 'much';
const PARTITIONS = 50;
const MB_EACH = 1;
const DEAF = 40;
const FETCH_VERSION = 12;
/** Requests per non-reading connection. */
const PIPELINED = 300;
/** Long enough for the broker to build all responses, if it buffered them. */
const WAIT_MS = 3000;
/** Reading 64 KB at this interval is about 6 MB/s. */
const SIP_MS = 10;
const PATIENCE_MS = 10_000;

export const slowReaders: Attack = {
  name: 'slow readers',
  weight: 2,
  short: 1,
  async run(arena) {
    await arena.attempt(() => deafFetches(arena));
    const fetches = `${DEAF} fetches of ${PARTITIONS * MB_EACH} MB`;
    if (arena.over) return fetches;
    await arena.attempt(() => deafPipelines(arena));
    return `${fetches}, ${PIPELINED} requests of each API`;
  },
};

async function deafFetches(arena: Arena): Promise<void> {
  await fillTopic(arena.broker.port, TOPIC, PARTITIONS, MB_EACH);
  const slow = await Connection.open(arena.broker.port);
  slow.sip(SIP_MS);
  await slow.send(fetchAll(0));
  const deaf = await Promise.all(Array.from({ length: DEAF }, (_, first) => ask(arena, [fetchAll(first)])));
  await pause(WAIT_MS);
  const deed = { api: 'Fetch', version: FETCH_VERSION, where: 'unread responses' };
  const answer = await patientAnswer(arena, slow, PATIENCE_MS);
  if (answer.kind !== 'frame' || answer.bytes.length < MB_EACH * 1_000_000) {
    const figure = answer.kind === 'frame' ? `${answer.bytes.length} bytes` : answer.kind;
    arena.findings.add({ ...deed, kind: 'no response', where: 'a slow reader among non-reading clients', figure });
  }
  await arena.judge({ ...deed, amount: `${DEAF} of ${PARTITIONS * MB_EACH} MB` });
  for (const connection of [slow, ...deaf]) connection[Symbol.dispose]();
}

async function deafPipelines(arena: Arena): Promise<void> {
  const connections = arena.apis.map((api) => {
    const version = api.request.versions.at(-1) as number;
    const frames = Array.from({ length: PIPELINED }, () => plausibleRequest(arena, { api, version }));
    return ask(arena, frames);
  });
  const all = await Promise.all(connections);
  await pause(WAIT_MS);
  const names = arena.apis.length > 1 ? 'every API' : apiName(arena.apis[0] as (typeof arena.apis)[0]);
  await arena.judge({ api: names, where: 'unread responses', amount: `${PIPELINED} of each` });
  for (const connection of all) connection[Symbol.dispose]();
}

/** Sends as much as the broker accepts, and never reads. */
async function ask(arena: Arena, frames: readonly Uint8Array[]): Promise<Connection> {
  const connection = await Connection.open(arena.broker.port);
  connection.stopReading();
  await connection.send(Buffer.concat(frames), WAIT_MS);
  return connection;
}

/** Fetches all partitions in full. The partition order is rotated, so that no two responses are identical. */
function fetchAll(first: number): Uint8Array {
  const partitions = Array.from({ length: PARTITIONS }, (_, index) =>
    newFetchPartition({ partition: (first + index) % PARTITIONS, partitionMaxBytes: 2 ** 31 - 1 }),
  );
  const topics = [newFetchTopic({ topic: TOPIC, partitions })];
  const request = newFetchRequest({ maxWaitMs: 0, minBytes: 1, sessionEpoch: -1, topics });
  return requestFrame(fetchRequest, request, FETCH_VERSION, first, 'hostile');
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
