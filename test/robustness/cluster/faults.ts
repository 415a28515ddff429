// Defines the faults that are injected into a cluster under load.
import type { SeededRandom } from '@moldau/runtime/simulated';
import { waitUntil } from '@moldau/runtime/test-support';
import type { BrokerProcess } from '../../harness/broker-process.ts';
import type { Brokers } from '../../harness/brokers.ts';
import type { Services } from '../../harness/services.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { DEFAULT_TIMEOUT_MS } from '../../harness/wait.ts';

/** How long an unresponsive broker keeps its partitions. Matches the cluster's default lease. */
const LEASE_MS = 6000;
/** Long enough for the partitions of an unavailable broker to fail over. */
const DOWNTIME_MS = 9000;
const POLL_MS = 500;

interface FaultContext {
  readonly brokers: Brokers;
  readonly services: Services | undefined;
  readonly random: SeededRandom;
  /** Runs a consumer that reads all records once, from the beginning. */
  readonly catchUp: () => Promise<void>;
  /** Resolves once every partition has acknowledged another record. */
  readonly awaitWrites: () => Promise<void>;
}

export interface Fault {
  readonly name: string;
  /** Whether the fault also applies in embedded mode. */
  readonly embedded?: true;
  readonly needsBucket?: true;
  /** Whether the fault can be injected only once. Such a fault runs last. */
  readonly last?: true;
  /** Whether any error seen by a client is a violation. */
  readonly expectsNoErrors?: true;
  /** Injects the fault and resolves once it is removed. The cluster may still be recovering. */
  readonly inject: (context: FaultContext) => Promise<void>;
}

export const FAULTS: readonly Fault[] = [
  {
    name: 'kill',
    embedded: true,
    async inject(context) {
      const { brokers, services } = context;
      const broker = randomBroker(context);
      await broker.kill();
      if (services !== undefined && brokers.processes.length > 1) {
        const isEvicted = async (): Promise<boolean> =>
          (await services.query('select id from sessions')).length < brokers.processes.length;
        await waitUntil(isEvicted, { timeoutMs: DEFAULT_TIMEOUT_MS, intervalMs: POLL_MS });
        await context.awaitWrites();
      }
      await broker.start();
    },
  },
  {
    name: 'kill-two',
    async inject({ brokers, random }) {
      const survivor = random.integer(brokers.processes.length);
      const killed = brokers.processes.filter((_, index) => index !== survivor).slice(0, 2);
      await Promise.all(killed.map((broker) => broker.kill()));
      await stimulusDelay(DOWNTIME_MS);
      await Promise.all(killed.map((broker) => broker.start()));
    },
  },
  {
    name: 'pause',
    embedded: true,
    async inject(context) {
      const broker = randomBroker(context);
      broker.pause();
      await stimulusDelay(
        context.services === undefined ? LEASE_MS : DOWNTIME_MS + context.random.integer(3000),
      );
      broker.resume();
    },
  },
  {
    name: 'hiccup',
    async inject(context) {
      // Pause for about one lease, so that the broker may resume just after failover has started.
      const broker = randomBroker(context);
      broker.pause();
      await stimulusDelay(LEASE_MS - 2000 + context.random.integer(3000));
      broker.resume();
    },
  },
  {
    name: 'planned-stop',
    expectsNoErrors: true,
    async inject({ brokers, awaitWrites }) {
      // Rolling restart: stop each broker only after the previous one is serving again.
      for (const broker of brokers.processes) {
        await broker.stop();
        if (brokers.processes.length > 1) await awaitWrites();
        await broker.start();
        await awaitWrites();
      }
    },
  },
  {
    name: 'store-killed',
    needsBucket: true,
    async inject({ services }) {
      await services?.killStore();
      await services?.startStore();
    },
  },
  {
    name: 'cut',
    async inject({ brokers, random }) {
      for (let attempt = 0; attempt < 10; attempt++) {
        for (const routes of brokers.proxies) routes.disconnect();
        await stimulusDelay(random.integer(1000));
      }
    },
  },
  {
    name: 'brief-outage',
    async inject(context) {
      // One broker reconnects much later than the others, to which it looks like a process that has died.
      const { proxies } = context.brokers;
      const late = proxies[context.random.integer(proxies.length)];
      for (const routes of proxies) routes.injectFault('cut');
      await stimulusDelay(300);
      for (const routes of proxies) if (routes !== late) routes.restore();
      await stimulusDelay(2200);
      late?.restore();
    },
  },
  {
    name: 'lost-answers',
    async inject({ brokers, random }) {
      for (const routes of brokers.proxies) routes.injectFault('lost responses');
      await stimulusDelay(1000 + random.integer(3000));
      for (const routes of brokers.proxies) routes.restore();
    },
  },
  {
    name: 'cut-off',
    async inject({ brokers, random }) {
      const routes = brokers.proxies[random.integer(brokers.proxies.length)];
      routes?.injectFault(random.integer(2) === 0 ? 'black hole' : 'cut');
      await stimulusDelay(DOWNTIME_MS);
      routes?.restore();
    },
  },
  {
    // Not a fault, but a catch-up read must not affect other clients.
    name: 'catch-up',
    embedded: true,
    inject: ({ catchUp }) => catchUp(),
  },
  {
    name: 'slow',
    async inject({ brokers }) {
      for (const routes of brokers.proxies) routes.injectFault('delay');
      await stimulusDelay(DOWNTIME_MS);
      for (const routes of brokers.proxies) routes.restore();
    },
  },
  {
    name: 'primary-killed',
    last: true,
    async inject({ services, random }) {
      await services?.failOver(500 + random.integer(2000));
    },
  },
];

function randomBroker({ brokers, random }: FaultContext): BrokerProcess {
  return brokers.processes[random.integer(brokers.processes.length)] as BrokerProcess;
}
