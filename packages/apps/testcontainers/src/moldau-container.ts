// A Testcontainers module that runs one broker in the Moldau image.
//
// The broker must advertise the host's mapped port, which is known only after the container has started:
//
//   container: waits for ADDRESS_FILE ......... reads and deletes it, starts the broker
//   host:      learns the port, writes the file ....................... waits until the broker is ready
//
// Invariant: the wait strategy does this handshake, so it is repeated after a restart, when the port changes.
import { setTimeout as delay } from 'node:timers/promises';
import { MoldauError } from '@moldau/primitives';
import {
  AbstractStartedContainer,
  type BoundPorts,
  GenericContainer,
  getContainerRuntimeClient,
  type StartedTestContainer,
  type WaitStrategy,
} from 'testcontainers';

const HOST_PORT = 9093;
const NETWORK_PORT = 9092;
const HTTP_PORT = 9080;
/** In the image's volume, which is writable even if the root filesystem is not. */
const ADDRESS_FILE = '/var/lib/kafka/data/.testcontainers-address';
const DEFAULT_STARTUP_TIMEOUT_MS = 60_000;
const POLL_INTERVAL_MS = 100;
const MAX_LOG_LINES = 20;

/** The container's PID 1 until the broker replaces it. `$0` is the host name for other containers, or ''. */
const START_SCRIPT = `
until [ -s ${ADDRESS_FILE} ]; do sleep 0.05; done
read -r address <${ADDRESS_FILE}
rm ${ADDRESS_FILE}
export KAFKA_ADVERTISED_LISTENERS="HOST://$address,NETWORK://$0:${NETWORK_PORT}"
exec moldau "$@"`;

type Container = Parameters<WaitStrategy['waitUntilReady']>[0];

/** A Moldau broker in a container. All methods of `GenericContainer` are available. */
export class MoldauContainer extends GenericContainer {
  readonly #configs = new Map<string, string>();

  /** @param image the name of a Moldau image, such as the `moldau` that you built */
  constructor(image: string) {
    super(image);
    this.withExposedPorts(HOST_PORT, HTTP_PORT).withEnvironment({
      KAFKA_LISTENERS: `HOST://:${HOST_PORT},NETWORK://:${NETWORK_PORT}`,
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'HOST:PLAINTEXT,NETWORK:PLAINTEXT',
      KAFKA_INTER_BROKER_LISTENER_NAME: 'NETWORK',
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: '0',
    });
  }

  /**
   * Sets broker configs by their Kafka names, such as `{ 'num.partitions': 3 }`. If a value is invalid,
   * `start()` rejects with the broker's error message.
   */
  withConfig(configs: Readonly<Record<string, string | number | boolean>>): this {
    for (const [name, value] of Object.entries(configs)) this.#configs.set(name, String(value));
    return this;
  }

  /**
   * Starts the container, and resolves when the broker accepts requests.
   * @throws Error if the broker exits, or is not ready within the startup timeout (default: 60 s). The
   *   message ends with the broker's log.
   */
  override async start(): Promise<StartedMoldauContainer> {
    const configs = [...this.#configs].flatMap(([name, value]) => ['--set', `${name}=${value}`]);
    this.withEntrypoint(['/bin/sh', '-c', START_SCRIPT, this.networkAliases[0] ?? '']);
    this.withCommand(['serve', ...configs]);
    if (!(this.waitStrategy instanceof BrokerWaitStrategy))
      this.withWaitStrategy(new BrokerWaitStrategy(this.waitStrategy));
    return new StartedMoldauContainer(await super.start(), this.networkAliases[0]);
  }
}

/** A running broker. The mapped ports can change with `restart()`, so call the getters again afterwards. */
export class StartedMoldauContainer extends AbstractStartedContainer {
  readonly #networkAlias: string | undefined;

  constructor(container: StartedTestContainer, networkAlias: string | undefined) {
    super(container);
    this.#networkAlias = networkAlias;
  }

  /** Returns the `host:port` that clients in the test process connect to. */
  getBootstrapServers(): string {
    return formatAddress(this.getHost(), this.getMappedPort(HOST_PORT));
  }

  /** Returns the `host:port` that other containers on the same network connect to. */
  getNetworkBootstrapServers(): string {
    return formatAddress(this.#networkAlias ?? this.getHostname(), NETWORK_PORT);
  }

  /** Returns the base URL of the HTTP listener, which serves /health and /metrics. */
  getHttpUrl(): string {
    return `http://${formatAddress(this.getHost(), this.getMappedPort(HTTP_PORT))}`;
  }

  /** Returns the URL of the schema registry, for a client on the host. */
  getSchemaRegistryUrl(): string {
    return `${this.getHttpUrl()}/schema-registry`;
  }
}

function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Sends the mapped address to the container, and waits for the broker and then for the user's strategy. */
class BrokerWaitStrategy implements WaitStrategy {
  readonly #next: WaitStrategy | undefined;
  #timeoutMs: number | undefined;

  constructor(next: WaitStrategy | undefined) {
    this.#next = next;
  }

  async waitUntilReady(container: Container, ports: BoundPorts, startTime?: Date): Promise<void> {
    const client = await getContainerRuntimeClient();
    const { host } = client.info.containerRuntime;
    const address = formatAddress(host, ports.getBinding(HOST_PORT));
    const readyUrl = `http://${formatAddress(host, ports.getBinding(HTTP_PORT))}/readyz`;
    // A reused container is running already. It must not find a stale address at its next start.
    if (!(await isReady(readyUrl)))
      await client.container.exec(container, ['/bin/sh', '-c', `echo "$0" >${ADDRESS_FILE}`, address]);
    const deadline = performance.now() + this.getStartupTimeout();
    while (!(await isReady(readyUrl))) {
      const { State } = await client.container.inspect(container);
      if (!State.Running) throw await startupError(container, `exited with status ${State.ExitCode}`);
      if (performance.now() > deadline)
        throw await startupError(container, `was not ready after ${this.getStartupTimeout()} ms`);
      await delay(POLL_INTERVAL_MS);
    }
    await this.#next?.waitUntilReady(container, ports, startTime);
  }

  withStartupTimeout(timeoutMs: number): this {
    this.#timeoutMs = timeoutMs;
    this.#next?.withStartupTimeout(timeoutMs);
    return this;
  }

  isStartupTimeoutSet(): boolean {
    return this.#timeoutMs !== undefined;
  }

  getStartupTimeout(): number {
    return this.#timeoutMs ?? DEFAULT_STARTUP_TIMEOUT_MS;
  }
}

async function isReady(url: string): Promise<boolean> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(2000) });
    await response.body?.cancel();
    return response.ok;
  } catch {
    // The listener is not open yet.
    return false;
  }
}

async function startupError(container: Container, reason: string): Promise<Error> {
  const frames = await container.logs({ stdout: true, stderr: true, tail: MAX_LOG_LINES, follow: false });
  // Each frame of Docker's log stream has an 8-byte header that ends with the frame's length.
  let log = '';
  for (let at = 0; at + 8 <= frames.length; at += 8 + frames.readUInt32BE(at + 4))
    log += frames.toString('utf8', at + 8, at + 8 + frames.readUInt32BE(at + 4));
  return new MoldauError('START_FAILED', `The Moldau broker ${reason}. Its log ends with:\n${log}`);
}
