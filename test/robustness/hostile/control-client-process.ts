// The control client's process. It sends small requests one at a time, and reports their latency since the
// previous report whenever the parent asks.
//
// Latency is measured both in wall-clock time and in CPU time of the broker's event loop. The latter does not
// grow when the machine is busy.
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import {
  metadataRequest,
  metadataResponse,
  newMetadataRequest,
  newMetadataRequestTopic,
} from '@moldau/protocol/messages/metadata';
import { buildBatch } from '@moldau/protocol/records';
import { singleThreadSeconds } from '../../harness/process-tree.ts';
import { createTopics, fetchPartition, produceBatch, type Sender } from '../../harness/requests.ts';
import { WireClient } from '../../harness/wire-client.ts';

export interface LatencyReport {
  /** Number of responses since the previous report. */
  readonly responses: number;
  /** The longest wall-clock latency in ms, including a request in flight. `longestApi` names the request. */
  readonly longestMs: number;
  readonly longestApi: string;
  /** The most event loop CPU time during one request, in ms. `maxCpuApi` names the request. */
  readonly maxCpuMs: number;
  readonly maxCpuApi: string;
  /** The median event loop CPU time during a request, in ms. */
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
let offset = 0;

const eventLoopMs = (): number => 1000 * singleThreadSeconds(pid);

/** Returns a client that adds a sample for each request. */
function withSamples(client: WireClient): Sender {
  return {
    request(request, ...rest) {
      const started = {
        api: request.name.replace(/Request$/, ''),
        at: performance.now(),
        loopCpu: eventLoopMs(),
      };
      current = started;
      return client.request(request, ...rest).finally(() => {
        samples.push(measure(started));
        current = undefined;
      });
    },
  };
}

function measure({ api, at, loopCpu }: NonNullable<typeof current>): (typeof samples)[number] {
  return { api, ms: performance.now() - at, loopCpuMs: eventLoopMs() - loopCpu };
}

function checkError(api: string, errorCode: number | undefined): void {
  if (errorCode !== 0) firstError ??= `${api}: error ${errorCode}`;
}

async function round(client: Sender): Promise<void> {
  await client.request(apiVersionsRequest, apiVersionsResponse, newApiVersionsRequest(), 2);
  const topics = [newMetadataRequestTopic({ name: TOPIC })];
  const metadata = await client.request(metadataRequest, metadataResponse, newMetadataRequest({ topics }), 8);
  checkError('Metadata', metadata.topics[0]?.errorCode);
  const records = buildBatch({ records: [{ timestamp: 1, value: Buffer.from('small') }] });
  const [produced] = await produceBatch(client, TOPIC, [0], records);
  checkError('Produce', produced?.errorCode);
  if (produced?.errorCode === 0) offset = produced.baseOffset;
  const fetched = await fetchPartition(client, TOPIC, 0, offset, 10_000);
  checkError('Fetch', fetched.errorCode);
  if ((fetched.records?.length ?? 0) === 0) firstError ??= 'Fetch: an acknowledged record is missing';
}

async function main(): Promise<void> {
  const client = withSamples(await WireClient.open(port));
  await createTopics(client, [TOPIC], 1);
  process.send?.('ready');
  for (;;) {
    await round(client);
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
    medianCpuMs: all.toSorted((a, b) => a.loopCpuMs - b.loopCpuMs)[all.length >> 1]?.loopCpuMs ?? 0,
    firstError,
  };
  firstError = undefined;
  process.send?.(report);
});
process.on('disconnect', () => process.exit(0));

const NONE = { ms: 0, loopCpuMs: 0, api: 'nothing' };

main().catch((error: unknown) => {
  firstError ??= error instanceof Error ? error.message : String(error);
});
