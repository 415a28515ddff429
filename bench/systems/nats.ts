// Three NATS nodes with a JetStream stream of three replicas, which syncs every write, and a paced publisher.
// NATS does not speak Kafka's protocol, so it is no `System`. Its text protocol needs no client library:
//
//   PUB subject reply-subject size CRLF payload CRLF   -->   MSG reply-subject 1 size CRLF JSON CRLF
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { eventually, freePorts } from '@moldau/runtime/test-support';
import { INSTALL_TIMEOUT_MS, installOnce } from '../../test/harness/install-cache.ts';
import { requireCommand } from '../../test/harness/missing-tool.ts';
import { CACHE } from '../c-program.ts';
import { run, startChild } from '../child.ts';
import type { Pace } from '../load/librdkafka.ts';
import { SERVER_CORE } from './system.ts';

/** `sync_interval: always` needs 2.10, and Debian has 2.9. */
export const NATS_VERSION = '2.12.4';
const NODES = [0, 1, 2];
const STREAM = { name: 'latency', subjects: ['latency'], storage: 'file', num_replicas: NODES.length };
const START_TIMEOUT_MS = 60_000;
const RESPONSE_TIMEOUT_MS = 300_000;
/** JetStream does not respond to a request that arrives before it has elected a leader. */
const CREATE_TIMEOUT_MS = 2000;

interface Response {
  readonly error?: { readonly description: string };
  readonly cluster?: { readonly leader?: string };
}

/** Returns the time in ms from each publication until its acknowledgement, excluding the warm-up. */
export async function measureNats(dir: string, pace: Pace): Promise<number[]> {
  const program = await installNats();
  const firstPort = await freePorts(2 * NODES.length);
  const routePort = (node: number): number => firstPort + NODES.length + node;
  const nodes = NODES.map((node) => {
    const file = join(dir, `${node}.conf`);
    const config = {
      server_name: String(node),
      listen: `127.0.0.1:${firstPort + node}`,
      jetstream: { store_dir: join(dir, String(node)), sync_interval: 'always' },
      cluster: {
        name: 'bench',
        listen: `127.0.0.1:${routePort(node)}`,
        routes: NODES.map((other) => `nats://127.0.0.1:${routePort(other)}`),
      },
    };
    writeFileSync(file, JSON.stringify(config));
    return startChild(['taskset', '-c', SERVER_CORE, program, '-c', file]);
  });
  try {
    const leader = await eventually(() => createStream(firstPort), { timeoutMs: START_TIMEOUT_MS });
    using connection = await NatsConnection.open(firstPort + leader);
    return await publish(connection, pace);
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
}

/** Builds the server if necessary, and returns its path. */
export async function installNats(): Promise<string> {
  const directory = join(CACHE, 'nats');
  await installOnce('bench-nats', directory, [Buffer.from(NATS_VERSION)], () =>
    run(
      [requireCommand(['go'], 'build NATS'), 'install', `github.com/nats-io/nats-server/v2@v${NATS_VERSION}`],
      {
        env: { ...process.env, GOBIN: directory },
        timeoutMs: INSTALL_TIMEOUT_MS,
      },
    ),
  );
  return join(directory, 'nats-server');
}

/** Returns the node that leads the stream. */
async function createStream(port: number): Promise<number> {
  using connection = await NatsConnection.open(port);
  const subject = `$JS.API.STREAM.CREATE.${STREAM.name}`;
  const { cluster } = await connection.request(subject, JSON.stringify(STREAM), CREATE_TIMEOUT_MS);
  if (cluster?.leader === undefined) throw new Error('the stream has no leader');
  return Number(cluster.leader);
}

/** The publisher never waits for a response, so a stall of the server delays no publication. */
async function publish(connection: NatsConnection, pace: Pace): Promise<number[]> {
  const { perSecond, recordSize, warmupSeconds, seconds } = pace;
  const payload = 'x'.repeat(recordSize);
  const latencies: Promise<number>[] = [];
  const startMs = performance.now();
  while (latencies.length < perSecond * (warmupSeconds + seconds)) {
    const sentMs = performance.now();
    if (sentMs < startMs + (1000 * latencies.length) / perSecond) await delay(1);
    else latencies.push(connection.request(STREAM.name, payload).then(() => performance.now() - sentMs));
  }
  return (await Promise.all(latencies)).slice(perSecond * warmupSeconds);
}

class NatsConnection implements Disposable {
  readonly #socket: Socket;
  /** By reply subject. */
  readonly #waiting = new Map<string, (response: Response) => void>();
  readonly #inbox: string;
  #requests = 0;

  private constructor(socket: Socket) {
    this.#socket = socket;
    this.#inbox = `inbox-${socket.localPort}`;
    let subject = '';
    createInterface({ input: socket, crlfDelay: Infinity }).on('line', (line) => {
      if (line === 'PING') socket.write('PONG\r\n');
      else if (line.startsWith('MSG ')) subject = line.split(' ')[1]!;
      else if (line.startsWith('{')) this.#waiting.get(subject)?.(JSON.parse(line) as Response);
    });
    socket.write(`CONNECT {"verbose":false}\r\nSUB ${this.#inbox}.* 1\r\n`);
  }

  static async open(port: number): Promise<NatsConnection> {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    await once(socket, 'connect');
    return new NatsConnection(socket);
  }

  request(subject: string, payload: string, timeoutMs = RESPONSE_TIMEOUT_MS): Promise<Response> {
    const reply = `${this.#inbox}.${this.#requests++}`;
    this.#socket.write(`PUB ${subject} ${reply} ${payload.length}\r\n${payload}\r\n`);
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error(`NATS did not respond to ${subject}`)), timeoutMs);
      this.#waiting.set(reply, (response) => {
        clearTimeout(timer);
        this.#waiting.delete(reply);
        if (response.error === undefined) resolve(response);
        else reject(new Error(`NATS rejected ${subject}: ${response.error.description}`));
      });
    });
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}
