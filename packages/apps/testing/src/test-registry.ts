// The listener of a test broker's schema registry.
//
// Invariant: the listener outlives restarts of the broker, and uses real time whatever the broker's clock
// mode.
import type { RunningBrokers } from '@moldau/broker';
import type { BrokerConfig } from '@moldau/broker/config';
import { createHttpSecurity } from '@moldau/broker/http-security';
import type { Logger } from '@moldau/broker/logger';
import { HttpError, HttpListener } from '@moldau/http';
import { NodeClock } from '@moldau/runtime/node';
import { readUrl } from '@moldau/runtime/node/files';
import { createSaslAuthenticator, LazyRegistry, openLocalRegistryAccess } from '@moldau/server/wiring';

export interface TestRegistry {
  readonly url: string;
  close(): Promise<void>;
}

/** @param findRunning returns undefined while the broker is stopped. It must be running now. */
export async function startTestRegistry(
  host: string,
  config: BrokerConfig,
  findRunning: () => RunningBrokers | undefined,
  logger: Logger,
): Promise<TestRegistry> {
  const clock = new NodeClock();
  const securityByRun = new WeakMap<RunningBrokers, ReturnType<typeof createHttpSecurity>>();
  const listener = await HttpListener.listen({
    address: { host, port: 0 },
    secureContext: findRunning()!.peerNetwork.tls.get(config.listeners[0]!.name)?.listener.context,
    authenticator: createSaslAuthenticator(config, async (credentials, address) => {
      const run = findRunning();
      if (run === undefined) throw new HttpError(503, 'The broker is not running.');
      if (!securityByRun.has(run)) securityByRun.set(run, createHttpSecurity(run.brokers[0]!, readUrl));
      return await securityByRun.get(run)!.authenticate(credentials, address);
    }),
    allowedHosts: [],
    allowHostFlag: 'a Host header other than',
    notReadyReason: () => (findRunning() === undefined ? 'stopped' : undefined),
    clock,
    onError: (err) => logger.error({ event: 'http.request_failed', err }, 'http request failed'),
  });
  const registry = new LazyRegistry(() => openLocalRegistryAccess(config, findRunning), clock, logger);
  listener.mount('/', () => registry.loadHandler(''));
  return {
    url: listener.url,
    async close() {
      await registry.close();
      await listener.close();
    },
  };
}
