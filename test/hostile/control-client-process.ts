// The control client's process, forked by `test/hostile/control-client.ts`. It sends small requests one at a
// time, and reports their latency since the previous report whenever the parent asks.
//
// Latency is measured both in wall-clock time and in CPU time of the broker's event loop. The latter does not
// grow when the machine is busy.
import { Reader, type Codec } from '@moldau/protocol';
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import {
  createTopicsRequest,
  createTopicsResponse,
  newCreatableTopic,
  newCreateTopicsRequest,
} from '@moldau/protocol/messages/create-topics';
import {
  fetchRequest,
  fetchResponse,
  newFetchPartition,
  newFetchRequest,
  newFetchTopic,
} from '@moldau/protocol/messages/fetch';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
} from '@moldau/protocol/messages/metadata';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { encodeRequestFrame } from '@moldau/protocol/request-frame';
import { buildBatch } from '@moldau/protocol/records';
import { RawConnection } from '../harness/raw-connection.ts';
import { eventLoopMs } from './process-metrics.ts';

export interface LatencyReport {
  /** Number of responses since the previous report. */
  readonly responses: number;
  /** The longest wall-clock latency in ms, including a request in flight. `longestApi` names the request. */
  readonly longestMs: number;
  readonly longestApi: string;
  /** The most event loop CPU time during one request, in ms. `maxCpuApi` names the request. */
  readonly maxCpuMs: number;
  readonly maxCpuApi: string;
  /** Median wall-clock latency, in ms. `medianCpuMs` is the median CPU time. */
  readonly medianMs: number;
  readonly medianCpuMs: number;
  /** The first error or disconnect since the previous report, if any. */
  readonly firstError: string | undefined;
}

const TOPIC = 'bystander';
/** Delay between two rounds of requests. */
const INTERVAL_MS = 10;

const port = Number(process.argv[2]);
const pid = Number(process.argv[3]);

let samples: { ms: number; loopCpuMs: number; api: string }[] = [];
let current: { readonly api: string; readonly at: number; readonly loopCpu: number } | undefined;
let firstError: string | undefined;
let correlationId = 0;
let offset = 0;

async function send<Request, Response>(
  connection: RawConnection,
  request: Codec<Request>,
  response: Codec<Response>,
  version: number,
  message: Request,
): Promise<Response> {
  const frame = encodeRequestFrame(request, message, version, ++correlationId, 'bystander');
  const api = request.name.replace(/Request$/, '');
  current = { api, at: performance.now(), loopCpu: eventLoopMs(pid) };
  await connection.send(frame);
  const result = await connection.read(600_000);
  samples.push(measure(current));
  current = undefined;
  if (result.kind !== 'frame') throw new Error(`${api}: the connection is ${result.kind}`);
  const reader = new Reader(result.bytes);
  if (reader.int32('correlationId') !== correlationId) throw new Error(`${api}: wrong correlation ID`);
  return response.decode(reader, version);
}

function measure({ api, at, loopCpu }: NonNullable<typeof current>): (typeof samples)[number] {
  return { api, ms: performance.now() - at, loopCpuMs: eventLoopMs(pid) - loopCpu };
}

function checkError(api: string, errorCode: number | undefined): void {
  if (errorCode !== 0) firstError ??= `${api}: error ${errorCode}`;
}

/** Uses only non-flexible versions, whose response header is just a correlation ID. */
async function round(connection: RawConnection): Promise<void> {
  await send(connection, apiVersionsRequest, apiVersionsResponse, 2, newApiVersionsRequest());
  const topics = [newMetadataRequestTopic({ name: TOPIC })];
  const metadata = await send(
    connection,
    metadataRequest,
    metadataResponse,
    8,
    newMetadataRequest({ topics }),
  );
  checkError('Metadata', metadata.topics[0]?.errorCode);
  const records = buildBatch({ records: [{ timestamp: 1, value: Buffer.from('small') }] });
  const partitionData = [newPartitionProduceData({ index: 0, records })];
  const topicData = [newTopicProduceData({ name: TOPIC, partitionData })];
  const produce = newProduceRequest({ acks: -1, timeoutMs: 10_000, topicData });
  const produced = (await send(connection, produceRequest, produceResponse, 8, produce)).responses[0]
    ?.partitionResponses[0];
  checkError('Produce', produced?.errorCode);
  if (produced !== undefined && produced.errorCode === 0) offset = produced.baseOffset;
  const partitions = [newFetchPartition({ partition: 0, fetchOffset: offset, partitionMaxBytes: 10_000 })];
  const fetch = newFetchRequest({
    maxWaitMs: 0,
    minBytes: 0,
    topics: [newFetchTopic({ topic: TOPIC, partitions })],
  });
  const fetched = (await send(connection, fetchRequest, fetchResponse, 11, fetch)).responses[0]
    ?.partitions[0];
  checkError('Fetch', fetched?.errorCode);
  if ((fetched?.records?.length ?? 0) === 0) firstError ??= 'Fetch: an acknowledged record is missing';
}

async function main(): Promise<void> {
  const connection = await RawConnection.open(port);
  const topic = newCreatableTopic({ name: TOPIC, numPartitions: 1, replicationFactor: 1 });
  const create = newCreateTopicsRequest({ topics: [topic], timeoutMs: 10_000 });
  await send(connection, createTopicsRequest, createTopicsResponse, 4, create);
  process.send?.('ready');
  for (;;) {
    await round(connection);
    await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
  }
}

process.on('message', () => {
  const all = current === undefined ? samples : [...samples, measure(current)];
  const responses = samples.length;
  samples = [];
  const longest = all.reduce((max, sample) => (sample.ms > max.ms ? sample : max), NONE);
  const loopCpu = all.reduce((max, sample) => (sample.loopCpuMs > max.loopCpuMs ? sample : max), NONE);
  const report: LatencyReport = {
    responses,
    longestMs: longest.ms,
    longestApi: longest.api,
    maxCpuMs: loopCpu.loopCpuMs,
    maxCpuApi: loopCpu.api,
    medianMs: median(all.map(({ ms }) => ms)),
    medianCpuMs: median(all.map(({ loopCpuMs }) => loopCpuMs)),
    firstError,
  };
  firstError = undefined;
  process.send?.(report);
});
process.on('disconnect', () => process.exit(0));

const NONE = { ms: 0, loopCpuMs: 0, api: 'nothing' };

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
}

main().catch((error: unknown) => {
  firstError ??= error instanceof Error ? error.message : String(error);
});
