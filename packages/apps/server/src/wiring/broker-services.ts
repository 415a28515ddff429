// The services that a broker asks for but cannot import, because they are built on the client.
//
// Invariant: a service and the client are loaded only when the broker first needs them.
import type { RunningBrokers } from '@moldau/broker';
import type { BrokerConfig } from '@moldau/broker/config';
import type { Logger } from '@moldau/broker/logger';
import type { SchemaValidator } from '@moldau/protocol/records/schema-validator';
import type { Scheduler } from '@moldau/scheduler';

/** Options for `startBrokers()`. */
export interface BrokerServices {
  readonly loadSchemaValidator: (workerThreads: number) => Promise<SchemaValidator>;
  readonly loadScheduler: (running: RunningBrokers) => Promise<Scheduler>;
}

/** @param findRunning returns undefined until `startBrokers()` has resolved, and while no broker runs */
export function createBrokerServices(
  config: BrokerConfig,
  findRunning: () => RunningBrokers | undefined,
  logger: Logger,
): BrokerServices {
  return {
    async loadSchemaValidator(workerThreads) {
      const { internalClientOptions } = await import('@moldau/broker/internal-client');
      const { createSchemaValidator } = await import('@moldau/registry/validation');
      // A batch can arrive before `startBrokers` resolves. The client then retries its connection.
      const connection = internalClientOptions(() => {
        const running = findRunning();
        if (running === undefined) throw new Error('the brokers are not running');
        return running;
      });
      return createSchemaValidator({ connection, topic: config.schemaRegistry.topic, workerThreads, logger });
    },
    async loadScheduler(running) {
      const { internalClientOptions } = await import('@moldau/broker/internal-client');
      const { Scheduler } = await import('@moldau/scheduler');
      // The brokers' clock follows PostgreSQL's in a cluster, and the test's in a test broker.
      const { clock } = running.brokers[0]!.context;
      return new Scheduler({ connection: internalClientOptions(running), clock, logger });
    },
  };
}
