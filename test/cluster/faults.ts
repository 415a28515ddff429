// Defines the faults that are injected into a cluster under load, and the outage that clients may see for
// each.
import { availableParallelism } from 'node:os';
import { setTimeout as delay } from 'node:timers/promises';
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { BrokerProcess } from '../crash/broker-process.ts';
import type { Brokers } from './brokers.ts';
import type { Services } from './services.ts';

/** How long an unresponsive broker keeps its partitions. Matches the cluster's default lease. */
const LEASE_MS = 6000;
/** Maximum time from lease expiry to the end of the outage. */
const TAKE_OVER_MS = 5000;
export const OUTAGE_MS: number = LEASE_MS + TAKE_OVER_MS;
/**
 * A graceful shutdown hands over partitions within a second. The limit is higher on machines with few cores,
 * where the restarting process starves the other brokers, the services and the clients of CPU.
 */
export const HAND_OVER_MS = availableParallelism() < 6 ? 4000 : 1000;
/** Long enough for the partitions of an unavailable broker to fail over. */
const AWAY_MS = 9000;
const SETTLED_MS = 2500;

export interface Scene {
  readonly brokers: Brokers;
  readonly services: Services | undefined;
  readonly random: SeededRandom;
  /** Runs a consumer that reads all records once, from the beginning. */
  readonly catchUp: () => Promise<void>;
}

export interface Fault {
  readonly name: string;
  /** Whether the fault also applies in embedded mode. */
  readonly embedded?: true;
  /** Whether the fault is included in `--short` runs. */
  readonly short?: true;
  /** Whether the fault can be injected only once. Such a fault runs last. */
  readonly last?: true;
  /** The longest pause that clients may see, in ms. Default: OUTAGE_MS. */
  readonly limitMs?: number;
  /** Whether any error seen by a client is a violation. */
  readonly silent?: true;
  /**
   * Injects the fault and resolves once it is removed. The cluster may still be recovering. If a service with
   * no standby was down, resolves to its downtime in ms, which is added to the allowed outage.
   */
  readonly strike: (scene: Scene) => Promise<number | void>;
}

function some({ brokers, random }: Scene): BrokerProcess {
  return brokers.processes[random.integer(brokers.processes.length)] as BrokerProcess;
}

export const FAULTS: readonly Fault[] = [
  {
    name: 'kill',
    embedded: true,
    short: true,
    async strike(scene) {
      const broker = some(scene);
      await broker.kill();
      if (scene.services !== undefined) await delay(AWAY_MS);
      await broker.start();
    },
  },
  {
    name: 'kill-two',
    async strike({ brokers, random }) {
      const left = random.integer(brokers.processes.length);
      const killed = brokers.processes.filter((_, index) => index !== left).slice(0, 2);
      await Promise.all(killed.map((broker) => broker.kill()));
      await delay(AWAY_MS);
      await Promise.all(killed.map((broker) => broker.start()));
    },
  },
  {
    name: 'pause',
    embedded: true,
    short: true,
    async strike(scene) {
      const broker = some(scene);
      broker.pause();
      await delay(scene.services === undefined ? LEASE_MS : AWAY_MS + scene.random.integer(3000));
      broker.resume();
    },
  },
  {
    name: 'hiccup',
    async strike(scene) {
      // Pause for about one lease, so that the broker may resume just after failover has started.
      const broker = some(scene);
      broker.pause();
      await delay(LEASE_MS - 2000 + scene.random.integer(3000));
      broker.resume();
    },
  },
  {
    name: 'planned-stop',
    short: true,
    silent: true,
    limitMs: HAND_OVER_MS,
    async strike({ brokers }) {
      // Rolling restart: stop each broker only after the previous one is serving again.
      for (const broker of brokers.processes) {
        await broker.stop();
        await delay(SETTLED_MS);
        await broker.start();
        await delay(SETTLED_MS);
      }
    },
  },
  {
    name: 'store-killed',
    async strike({ services }) {
      const begun = performance.now();
      await services?.killStore();
      await services?.startStore();
      return performance.now() - begun;
    },
  },
  {
    name: 'cut',
    async strike({ brokers, random }) {
      for (let times = 0; times < 10; times++) {
        for (const routes of brokers.routes) routes.cut();
        await delay(random.integer(1000));
      }
    },
  },
  {
    name: 'lost-answers',
    short: true,
    async strike({ brokers, random }) {
      for (const routes of brokers.routes) routes.spoil('lost responses');
      await delay(1000 + random.integer(3000));
      for (const routes of brokers.routes) routes.mend();
    },
  },
  {
    name: 'cut-off',
    async strike({ brokers, random }) {
      const routes = brokers.routes[random.integer(brokers.routes.length)];
      routes?.spoil(random.integer(2) === 0 ? 'black hole' : 'cut');
      await delay(AWAY_MS);
      routes?.mend();
    },
  },
  {
    // Not a fault, but a catch-up read must not affect other clients.
    name: 'catch-up',
    embedded: true,
    strike: ({ catchUp }) => catchUp(),
  },
  {
    name: 'slow',
    async strike({ brokers }) {
      for (const routes of brokers.routes) routes.spoil('delay');
      await delay(AWAY_MS);
      for (const routes of brokers.routes) routes.mend();
    },
  },
  {
    name: 'primary-killed',
    short: true,
    last: true,
    async strike({ services, random }) {
      const stallMs = 500 + random.integer(2000);
      await services?.failOver(stallMs);
      return stallMs;
    },
  },
];
