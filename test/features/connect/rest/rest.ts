// Sends the same calls to a Kafka Connect worker and a Moldau worker, and compares the responses. Fails on
// any unintended difference. Kafka Connect's responses are live or recorded.
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { connect } from '@moldau/client';
import { startConnectWorker } from '@moldau/connect';
import { startBroker, type TestBroker } from '@moldau/testing';
import { freePort, poll, waitUntil } from '@moldau/runtime/test-support';
import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { differingFields, type Fields, normalizedFields } from '../../../compatibility/oracle/compare.ts';
import { formatFields, parseFields } from '../../../compatibility/oracle/recorded-responses.ts';
import { Recording } from '../../../compatibility/oracle/recording.ts';
import { startWorker } from '../../../compatibility/kafka-connect/worker.ts';
import { print, type Suite } from '../../../harness/suite.ts';
import { type Call, CALLS } from './calls.ts';
import { INTENDED_DIFFERENCES } from './intended-differences.ts';

/** Reached only on failure. On a busy machine, a step that normally takes seconds can take a minute. */
const TIMEOUT_MS = 300_000;
const POLL_MS = 250;
/** A rebalancing worker briefly rejects changes with this message. The call is then retried. */
const REBALANCING = /Cannot complete request (momentarily|because of a conflicting operation)/;

const KAFKA_CONNECT = new URL('../../../compatibility/kafka-connect/', import.meta.url);

const RECORDING = new Recording({
  file: new URL('kafka-responses.txt', import.meta.url),
  peer: 'Kafka Connect',
  pin: [new URL('pom.xml', KAFKA_CONNECT), /<kafka\.version>(.+?)</],
  command: 'npm run suite -- connect --only rest --record',
});

interface Worker {
  /** host:port */
  readonly address: string;
  readonly file: string;
}

export async function compareRestApis(suite: Suite, { show }: { readonly show: boolean }): Promise<void> {
  const theirs = await callKafka(suite.scratchDirectory());
  const ours = await callMoldau(suite.scratchDirectory());
  if (show)
    for (const [index, { name, call }] of CALLS.entries())
      print(
        `== ${name}: ${call}\n-- kafka\n${formatFields(theirs[index]!)}\n-- moldau\n${formatFields(ours[index]!)}`,
      );
  const verdict = { summary: `${CALLS.length} calls`, violations: compareResponses(theirs, ours) };
  suite.check('rest', verdict, { replay: { only: 'rest' } });
}

export async function recordRestApi(directory: string): Promise<void> {
  const responses = await callKafka(directory);
  RECORDING.write(CALLS.map((call, index) => [toInput(call), formatFields(responses[index]!)]));
}

/** Returns the violations. */
export async function compareWithRecording(directory: string): Promise<string[]> {
  const theirs = CALLS.map((call) => parseFields(RECORDING.answer(toInput(call))));
  return compareResponses(theirs, await callMoldau(directory));
}

const toInput = ({ name, call, body, type, until }: Call): string =>
  `${name}: ${call} ${JSON.stringify({ body, type, until: until?.source })}`;

async function callKafka(directory: string): Promise<Fields[]> {
  const programs = await JavaPrograms.install('java-connect', fileURLToPath(KAFKA_CONNECT));
  await using broker = await startBrokerWithRecord();
  const port = await freePort();
  let failure: Error | undefined;
  const java = startWorker({
    programs,
    bootstrap: broker.brokers.join(),
    group: 'java',
    port,
    directory,
    exactlyOnce: false,
    onFailure: (error) => (failure = error),
  });
  try {
    const worker = { address: `127.0.0.1:${port}`, file: join(directory, 'kafka.txt') };
    await waitUntilHealthy(worker, () => failure);
    return await sendAll(worker);
  } finally {
    await java.kill();
  }
}

async function callMoldau(directory: string): Promise<Fields[]> {
  await using broker = await startBrokerWithRecord();
  await using worker = await startConnectWorker({
    kafka: { brokers: broker.brokers },
    listen: { host: '127.0.0.1', port: 0 },
    allow: { paths: [directory] },
  });
  return await sendAll({ address: worker.address, file: join(directory, 'moldau.txt') });
}

async function sendAll(worker: Worker): Promise<Fields[]> {
  const responses: Fields[] = [];
  for (const call of CALLS) responses.push(normalizedFields(await send(worker, call)));
  return responses;
}

/** Returns the status, the Location header and the body, with worker-specific values normalized. */
async function send({ address, file }: Worker, { call, body, type, until = /(?:)/ }: Call): Promise<object> {
  const [method = '', path = ''] = call.split(' ');
  const text = typeof body === 'string' ? body : JSON.stringify(body)?.replaceAll('{file}', file);
  let response!: Response;
  let responseText = '';
  await poll(
    async () => {
      response = await fetch(`http://${address}${path}`, {
        method,
        ...(text === undefined
          ? {}
          : { body: text, headers: { 'content-type': type ?? 'application/json' } }),
      });
      responseText = (await response.text())
        .replaceAll(address, 'WORKER')
        .replaceAll(file, 'FILE')
        .replace(/("kafka_cluster_id":)"[^"]+"/, '$1"CLUSTER"');
      return until.test(responseText) && !REBALANCING.test(responseText);
    },
    { timeoutMs: TIMEOUT_MS, intervalMs: POLL_MS },
  );
  return {
    status: response.status,
    location: response.headers.get('location')?.replace(/^http:\/\/[^/]+/, ''),
    body: parseBody(responseText),
  };
}

function parseBody(text: string): unknown {
  try {
    return text === '' ? 'none' : JSON.parse(text);
  } catch {
    return text;
  }
}

function compareResponses(theirs: readonly Fields[], ours: readonly Fields[]): string[] {
  const violations: string[] = [];
  const unused = new Set(INTENDED_DIFFERENCES);
  for (const [index, { name, call }] of CALLS.entries())
    for (const { path, where, kafka, moldau } of differingFields(theirs[index]!, ours[index]!)) {
      const intended = INTENDED_DIFFERENCES.find(
        (each) => each.calls.includes(name) && path.startsWith(each.path),
      );
      if (intended === undefined)
        violations.push(`${name} (${call}): ${where}: Kafka Connect ${kafka}, Moldau ${moldau}`);
      else unused.delete(intended);
    }
  for (const { calls, path } of unused)
    violations.push(`${calls.join('; ')}: ${path} no longer differs, so remove the intended difference`);
  return violations;
}

/** Starts a broker with a record for the connector to read. */
async function startBrokerWithRecord(): Promise<TestBroker> {
  await using cleanup = new AsyncDisposableStack();
  const broker = cleanup.use(await startBroker({ topics: { lines: 1 } }));
  await using kafka = connect({ brokers: broker.brokers });
  await kafka.producer().send('lines', { key: null, value: Buffer.from('a line') });
  cleanup.move();
  return broker;
}

async function waitUntilHealthy({ address }: Worker, failure: () => Error | undefined): Promise<void> {
  await waitUntil(
    async () => {
      const response = await fetch(`http://${address}/health`).catch(() => undefined);
      if (response?.ok) return true;
      const reason = failure();
      if (reason !== undefined) throw reason;
      return false;
    },
    {
      timeoutMs: TIMEOUT_MS,
      intervalMs: POLL_MS,
      message: () => 'the Kafka Connect worker did not start in time',
    },
  );
}
