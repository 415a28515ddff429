// The simulated process of one application. It has its own clock, random source and host, so that it can be
// paused or killed while the others keep running.
//
// Invariants: a paused process runs no timer and receives no data. A killed process never runs again.
import { connect, type ConnectOptions, type Kafka } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import type { Clock, Dialer, Network, Timer } from '@moldau/runtime';
import type { SeededRandom } from '@moldau/runtime/simulated';
import type { Brokers } from './brokers.ts';

type BrokerHosts = Pick<Brokers, 'cluster' | 'addresses' | 'hosts'>;

/** More reads at one instant indicate a loop of microtasks, which would freeze the simulation. */
const MAX_CLOCK_READS = 1_000_000;

export class ApplicationProcess {
  readonly host: string;
  /** The value for the client's `runtime` option. */
  readonly runtime: { readonly clock: Clock; readonly random: SeededRandom; readonly network: Network };
  /** How early a timer can fire, in ms. In Node.js, it is almost 2 ms. */
  timerErrorMs = 0;
  readonly #brokers: BrokerHosts;
  readonly #timers = new Set<Timer>();
  /** The callbacks that became due during a pause. Undefined while the process runs. */
  #postponed: (() => void)[] | undefined;
  #alive = true;
  #clockReads = { atMs: 0, count: 0 };

  constructor(host: string, brokers: BrokerHosts) {
    this.host = host;
    this.#brokers = brokers;
    const { scheduler, network } = brokers.cluster;
    const { clock } = scheduler;
    this.runtime = {
      clock: {
        now: () => clock.now(),
        monotonic: () => this.#countClockRead(clock.monotonic()),
        setTimer: (delayMs, callback) => this.#setTimer(delayMs, callback),
        defer: (callback) => clock.defer(() => this.#run(callback)),
      },
      random: scheduler.random.fork(),
      network: network.host(host),
    };
  }

  /** The number of pending timers. */
  get timers(): number {
    return this.#timers.size;
  }

  /** The number of open connections. */
  get connections(): number {
    return this.#brokers.cluster.network.countConnections(this.host);
  }

  /** The options that connect a client in this process to the brokers. */
  get connectOptions(): ConnectOptions {
    return {
      brokers: this.#brokers.addresses.map(({ host, port }) => `${host}:${port}`),
      runtime: this.runtime,
    };
  }

  /** Creates a client in this process. */
  connect(options: Partial<ConnectOptions> = {}): Kafka {
    return connect({ ...this.connectOptions, ...options });
  }

  /** Creates a client whose requests are sent late, by a time in ms. Each connection keeps their order. */
  connectWithDelays(delayOf: (apiKey: number) => number): Kafka {
    const network: Dialer = {
      connect: (address, open) =>
        this.runtime.network.connect(address, (connection) => {
          const write = connection.write.bind(connection);
          let written = Promise.resolve();
          connection.write = (buffers, onSent) => {
            const bytes = Buffer.concat(buffers);
            const delayMs = delayOf(bytes.readInt16BE(4));
            if (delayMs > 0) written = written.then(() => this.sleep(delayMs));
            written = written.then(() => void write([bytes], onSent));
            return true;
          };
          return open(connection);
        }),
    };
    return this.connect({ runtime: { ...this.runtime, network } });
  }

  /** Waits on this process's clock. Never resolves if the process is killed first. */
  sleep(ms: number): Promise<void> {
    return sleep(this.runtime.clock, ms);
  }

  /** Suspends the process, like SIGSTOP. */
  pause(): void {
    this.#postponed ??= [];
    for (const broker of this.#brokers.hosts) this.#brokers.cluster.network.partition(this.host, broker);
  }

  resume(): void {
    const { scheduler, network } = this.#brokers.cluster;
    for (const callback of this.#postponed ?? []) scheduler.clock.setTimer(0, () => this.#run(callback));
    this.#postponed = undefined;
    for (const broker of this.#brokers.hosts) network.heal(this.host, broker);
  }

  /** Ends the process, like SIGKILL. Its promises never settle. */
  kill(): void {
    this.#alive = false;
    for (const timer of this.#timers) timer.cancel();
    this.#brokers.cluster.network.crash(this.host);
    this.resume();
  }

  #setTimer(delayMs: number, callback: () => void): Timer {
    const fire = (): void => {
      if (this.#timers.delete(timer)) callback();
    };
    const { clock, random } = this.#brokers.cluster.scheduler;
    const isEarly = this.timerErrorMs > 0 && delayMs > this.timerErrorMs && random.chance(0.5);
    const scheduled = clock.setTimer(delayMs - (isEarly ? this.timerErrorMs : 0), () => this.#run(fire));
    const timer = {
      cancel: () => {
        this.#timers.delete(timer);
        scheduled.cancel();
      },
    };
    this.#timers.add(timer);
    return timer;
  }

  #countClockRead(nowMs: number): number {
    if (nowMs !== this.#clockReads.atMs) this.#clockReads = { atMs: nowMs, count: 0 };
    if (++this.#clockReads.count > MAX_CLOCK_READS) throw new Error(`busy loop: ${this.host} never yields`);
    return nowMs;
  }

  #run(callback: () => void): void {
    if (!this.#alive) return;
    if (this.#postponed === undefined) callback();
    else this.#postponed.push(callback);
  }
}
