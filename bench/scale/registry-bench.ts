// Measures how long the built-in schema registry takes to load 100,000 schemas, and how many lookups it
// serves. A bare node:http server on the same core gives the upper bound.
//
// The topic has one batch per schema, as a registry writes it. The lookups use keep-alive connections
// without pipelining, and choose among all schemas.
import { once } from 'node:events';
import { connect as connectSocket } from 'node:net';
import { buildBatch } from '@moldau/protocol/records';
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { checkErrors, createTopics, produceBatch } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { median } from '../measurement.ts';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import { SERVER_CORE, type Server } from '../systems/system.ts';
import { residentMemory, runOnOneBroker } from './one-broker.ts';

const SCHEMAS = 100_000;
const VERSIONS_PER_SUBJECT = 10;
const PIPELINED_REQUESTS = 1000;
const CONNECTIONS = 64;
const PHASE_MS = 2000;
const PREFIX = '/schema-registry';
const BARE_SERVER = `
  const body = process.argv[1];
  const server = require('node:http').createServer((_, response) => response.setHeader('content-type', 'application/json').end(body));
  server.listen(0, '127.0.0.1', () => console.log('READY http://127.0.0.1:' + server.address().port));`;

const subjectOf = (id: number): string => `topic-${Math.floor((id - 1) / VERSIONS_PER_SUBJECT)}-value`;

const get = (path: string): string => `GET ${PREFIX}${path} HTTP/1.1\r\nhost: localhost\r\n\r\n`;

/** Runs the benchmark and returns the path of its report. */
export function registryBench(args: readonly string[], dataDir: string): Promise<string> {
  return runOnOneBroker(args, dataDir, {
    name: 'registry',
    roundsHelp: 'the measurements of each kind of lookup; a round takes 6 seconds',
    title: `The schema registry with ${SCHEMAS.toLocaleString('en')} schemas`,
    measure,
  });
}

async function measure(server: Server, url: string, rounds: number): Promise<(readonly string[])[]> {
  await populate(server.port);
  const [memoryBefore, cpuBefore, startMs] = [
    residentMemory(server),
    threadSeconds(server.pids()),
    performance.now(),
  ];
  const body = await (await fetch(`${url}${PREFIX}/schemas/ids/${SCHEMAS}`)).text();
  const loadSeconds = [(performance.now() - startMs) / 1000, threadSeconds(server.pids()) - cpuBefore];
  if (!body.includes(`field_${SCHEMAS}_0`)) throw new Error(`the last schema was not found: ${body}`);
  const memoryAfter = residentMemory(server);
  const command = ['taskset', '-c', SERVER_CORE, process.execPath, '-e', BARE_SERVER, body];
  const bare = new ProgramProcess({ name: 'the bare server', command, readyPattern: READY_LINE });
  try {
    const byId = (id: number): string => get(`/schemas/ids/${id}`);
    const kinds = [
      { title: 'Lookups by id', url, pids: server.pids(), request: byId },
      {
        title: 'Lookups of the latest version, each after a check for new records',
        url,
        pids: server.pids(),
        request: (id: number) => get(`/subjects/${subjectOf(id)}/versions/latest`),
      },
      {
        title: 'A bare node:http server with a constant response',
        url: await bare.ready(),
        pids: [bare.child.pid!],
        request: byId,
      },
    ].map((kind) => ({ ...kind, rates: [] as number[], cpuMicros: [] as number[] }));
    // The first round warms up the servers.
    for (let round = 0; round <= rounds; round++) {
      for (const kind of kinds) {
        const [cpuSeconds, phaseStartMs] = [threadSeconds(kind.pids), performance.now()];
        const count = await sendFor(kind.url, kind.request);
        if (round === 0) continue;
        kind.rates.push((count * 1000) / (performance.now() - phaseStartMs));
        kind.cpuMicros.push(((threadSeconds(kind.pids) - cpuSeconds) * 1e6) / count);
      }
    }
    return [
      [
        'First request, which loads the code and all schemas (target: 3 s)',
        `${loadSeconds[0]!.toFixed(2)} s, with ${loadSeconds[1]!.toFixed(2)} s of CPU time`,
      ],
      ['Resident memory of the broker before and after the load', `${memoryBefore}, ${memoryAfter}`],
      ...kinds.map(({ title, rates, cpuMicros }) => [
        title,
        `${Math.round(median(rates)).toLocaleString('en')} per second, ${Math.round(median(cpuMicros))} µs of CPU time each`,
      ]),
    ];
  } finally {
    await bare.kill();
  }
}

async function populate(port: number): Promise<void> {
  using client = await WireClient.open(port);
  checkErrors('CreateTopics', await createTopics(client, ['_schemas'], 1, { 'cleanup.policy': 'compact' }));
  for (let first = 1; first <= SCHEMAS; first += PIPELINED_REQUESTS)
    await Promise.all(Array.from({ length: PIPELINED_REQUESTS }, (_, i) => store(client, first + i)));
}

async function store(client: WireClient, id: number): Promise<void> {
  const [subject, version] = [subjectOf(id), ((id - 1) % VERSIONS_PER_SUBJECT) + 1];
  const key = Buffer.from(JSON.stringify({ keytype: 'SCHEMA', subject, version, magic: 1 }));
  const value = Buffer.from(JSON.stringify({ subject, version, id, schema: schemaOf(id), deleted: false }));
  const records = buildBatch({ records: [{ timestamp: Date.now(), key, value }] });
  checkErrors('Produce', await produceBatch(client, '_schemas', [0], records));
}

/** Sends requests for PHASE_MS, and returns the number of responses. Each must have the status 200. */
async function sendFor(url: string, request: (id: number) => string): Promise<number> {
  const endMs = performance.now() + PHASE_MS;
  let count = 0;
  const runConnection = async (): Promise<void> => {
    const socket = connectSocket(Number(new URL(url).port), '127.0.0.1').setEncoding('latin1');
    const send = (): void => void socket.write(request(1 + Math.floor(Math.random() * SCHEMAS)));
    let received = '';
    socket.on('data', (text: string) => {
      received += text;
      const length = Number(/content-length: (\d+)\r/i.exec(received)?.[1]);
      if (received.length !== received.indexOf('\r\n\r\n') + 4 + length) return;
      if (!received.startsWith('HTTP/1.1 200')) socket.destroy(new Error(received));
      else if (performance.now() < endMs) send();
      else socket.end();
      received = '';
      count += 1;
    });
    send();
    await once(socket, 'close');
  };
  await Promise.all(Array.from({ length: CONNECTIONS }, runConnection));
  return count;
}

/** Returns an Avro record of about 500 bytes. */
function schemaOf(id: number): string {
  const fields = Array.from({ length: 8 }, (_, i) => ({
    name: `field_${id}_${i}`,
    type: 'string',
    default: '',
  }));
  return JSON.stringify({ type: 'record', name: 'Order', namespace: 'com.example', fields });
}
