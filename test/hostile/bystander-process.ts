// The control client's process, forked by `test/hostile/bystander.ts`. It sends small requests one at a time,
// and reports their latency since the previous report whenever the parent asks.
//
// Latency is measured both in wall-clock time and in CPU time of the broker's event loop. The latter does not
// grow when the machine is busy.
import { Reader, type Codec } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/generated/api-versions.ts';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/generated/create-topics.ts';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/generated/fetch.ts';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
} from '@moldau/protocol/generated/metadata.ts';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/generated/produce.ts';
import { requestFrame } from '@moldau/protocol/request-frame.ts';
import { buildBatch } from '@moldau/protocol/records/index.ts';
import { Connection } from './connection.ts';
import { eventLoopMs } from './process-figures.ts';

export interface Waits {
  /** Number of responses since the previous report. */
  readonly answers: number;
  /** The longest wall-clock latency in ms, including a request in flight. `longestApi` names the request. */
  readonly longestMs: number;
  readonly longestOf: string;
  /** The most event loop CPU time during one request, in ms. `maxCpuApi` names the request. */
  readonly workedMs: number;
  readonly workedOf: string;
  /** Median wall-clock latency, in ms. `medianCpuMs` is the median CPU time. */
  readonly usualMs: number;
  readonly usualWorkedMs: number;
  /** The first error or disconnect since the previous report, if any. */
  readonly trouble: string | undefined;
}

const TOPIC = 'bystander';
/** Delay between two rounds of requests. */
const PAUSE_MS = 10;

const port = Number(process.argv[2]);
const pid = Number(process.argv[3]);

let waits: { ms: number; workedMs: number; what: string }[] = [];
let current: { readonly what: string; readonly at: number; readonly worked: number } | undefined;
let trouble: string | undefined;
let correlationId = 0;
let offset = 0;

async function ask<Request, Response>(
  connection: Connection,
  request: Codec<Request>,
  response: Codec<Response>,
  version: number,
  message: Request,
): Promise<Response> {
  const frame = requestFrame(request, message, version, ++correlationId, 'bystander');
  const what = request.name.replace(/Request$/, '');
  current = { what, at: performance.now(), worked: eventLoopMs(pid) };
  await connection.send(frame);
  const answer = await connection.answer(600_000);
  waits.push(measured(current));
  current = undefined;
  if (answer.kind !== 'frame') throw new Error(`${what}: the connection is ${answer.kind}`);
  const reader = new Reader(answer.bytes);
  if (reader.int32('correlationId') !== correlationId) throw new Error(`${what}: wrong correlation ID`);
  return response.decode(reader, version);
}

function measured({ what, at, worked }: NonNullable<typeof current>): (typeof waits)[number] {
  return { what, ms: performance.now() - at, workedMs: eventLoopMs(pid) - worked };
}

function wrong(what: string, errorCode: number | undefined): void {
  if (errorCode !== 0) trouble ??= `${what}: error ${errorCode}`;
}

/** Uses only non-flexible versions, whose response header is just a correlation ID. */
async function round(connection: Connection): Promise<void> {
  await ask(connection, apiVersionsRequest, apiVersionsResponse, 2, newApiVersionsRequest());
  const topics = [newMetadataRequestTopic({ name: TOPIC })];
  const metadata = await ask(
    connection,
    metadataRequest,
    metadataResponse,
    8,
    newMetadataRequest({ topics }),
  );
  wrong('Metadata', metadata.topics[0]?.errorCode);
  const records = buildBatch({ records: [{ timestamp: 1, value: Buffer.from('small') }] });
  const partitionData = [newPartitionProduceData({ index: 0, records })];
  const topicData = [newTopicProduceData({ name: TOPIC, partitionData })];
  const produce = newProduceRequest({ acks: -1, timeoutMs: 10_000, topicData });
  const produced = (await ask(connection, produceRequest, produceResponse, 8, produce)).responses[0]
    ?.partitionResponses[0];
  wrong('Produce', produced?.errorCode);
  if (produced !== undefined && produced.errorCode === 0) offset = produced.baseOffset;
  const partitions = [newFetchPartition({ partition: 0, fetchOffset: offset, partitionMaxBytes: 10_000 })];
  const fetch = newFetchRequest({
    maxWaitMs: 0,
    minBytes: 0,
    topics: [newFetchTopic({ topic: TOPIC, partitions })],
  });
  const fetched = (await ask(connection, fetchRequest, fetchResponse, 11, fetch)).responses[0]?.partitions[0];
  wrong('Fetch', fetched?.errorCode);
  if ((fetched?.records?.length ?? 0) === 0) trouble ??= 'Fetch: an acknowledged record is missing';
}

async function main(): Promise<void> {
  const connection = await Connection.open(port);
  const topic = newCreatableTopic({ name: TOPIC, numPartitions: 1, replicationFactor: 1 });
  const create = newCreateTopicsRequest({ topics: [topic], timeoutMs: 10_000 });
  await ask(connection, createTopicsRequest, createTopicsResponse, 4, create);
  process.send?.('ready');
  for (;;) {
    await round(connection);
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

process.on('message', () => {
  const all = current === undefined ? waits : [...waits, measured(current)];
  const answers = waits.length;
  waits = [];
  const longest = all.reduce((most, wait) => (wait.ms > most.ms ? wait : most), NONE);
  const worked = all.reduce((most, wait) => (wait.workedMs > most.workedMs ? wait : most), NONE);
  const figures: Waits = {
    answers,
    longestMs: longest.ms,
    longestOf: longest.what,
    workedMs: worked.workedMs,
    workedOf: worked.what,
    usualMs: median(all.map(({ ms }) => ms)),
    usualWorkedMs: median(all.map(({ workedMs }) => workedMs)),
    trouble,
  };
  trouble = undefined;
  process.send?.(figures);
});
process.on('disconnect', () => process.exit(0));

const NONE = { ms: 0, workedMs: 0, what: 'nothing' };

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
}

main().catch((error: unknown) => {
  trouble ??= error instanceof Error ? error.message : String(error);
});
