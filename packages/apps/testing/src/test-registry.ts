// The schema registry of a test broker. Like that of `moldau serve`, it has the broker's users and ACLs.
//
// Invariants:
// - The registry and the client are loaded at the first request.
// - The listener outlives restarts of the broker, and uses real time whatever the broker's clock mode.
import type { RunningBrokers } from '@moldau/broker';
import type { BrokerConfig } from '@moldau/broker/config';
import { createHttpSecurity } from '@moldau/broker/http-security';
import { internalClientOptions } from '@moldau/broker/internal-client';
import type { Logger } from '@moldau/broker/logger';
import { type Authenticator, HttpError, HttpListener } from '@moldau/http';
import type { RegistryServer } from '@moldau/registry/server';
import { NodeClock } from '@moldau/runtime/node';
import { readUrl } from '@moldau/runtime/node/files';

export class TestRegistry {
  readonly #listener: HttpListener;
  #server: Promise<RegistryServer> | undefined;

  private constructor(listener: HttpListener) {
    this.#listener = listener;
  }

  /** @param findRunning returns undefined while the broker is stopped. It must be running now. */
  static async listen(
    host: string,
    config: BrokerConfig,
    findRunning: () => RunningBrokers | undefined,
    logger: Logger,
  ): Promise<TestRegistry> {
    const running = (): RunningBrokers => {
      const found = findRunning();
      if (found === undefined) throw new HttpError(503, 'The broker is not running.');
      return found;
    };
    const context = () => running().brokers[0]!.context;
    const clock = new NodeClock();
    const tls = running().peerNetwork.tls.get(config.listeners[0]!.name)?.listener;
    const listener = await HttpListener.listen({
      address: { host, port: 0 },
      secureContext: tls?.context,
      authenticator: config.listeners.some(({ sasl }) => sasl !== undefined)
        ? createAuthenticator(running)
        : undefined,
      allowedHosts: [],
      allowHostFlag: 'a Host header other than',
      notReadyReason: () => (findRunning() === undefined ? 'stopped' : undefined),
      clock,
      onError: (err) => logger.error({ event: 'http.request_failed', err }, 'http request failed'),
    });
    const open = async (): Promise<RegistryServer> =>
      new (await import('@moldau/registry/server')).RegistryServer({
        connection: internalClientOptions(running),
        topic: config.schemaRegistry.topic,
        ...(config.authorizerEnabled && {
          authorization: { ...config, acls: () => context().metadata.image.acls },
          audit: {
            record: (...args) => findRunning()?.brokers[0]!.context.audit.record(...args),
            denied: (...args) => findRunning()?.brokers[0]!.context.audit.denied(...args),
          },
        }),
        clock,
        logger,
      });
    const registry = new TestRegistry(listener);
    listener.mount('/', async () => (await (registry.#server ??= open())).handler(''));
    return registry;
  }

  get url(): string {
    return this.#listener.url;
  }

  async close(): Promise<void> {
    await (await this.#server)?.close();
    await this.#listener.close();
  }
}

function createAuthenticator(running: () => RunningBrokers): Authenticator {
  const byRun = new WeakMap<RunningBrokers, ReturnType<typeof createHttpSecurity>>();
  return {
    challenges: ['Basic realm="moldau", charset="UTF-8"'],
    async authenticate(credentials, address) {
      const run = running();
      if (!byRun.has(run)) byRun.set(run, createHttpSecurity(run.brokers[0]!, readUrl));
      return await byRun.get(run)!.authenticate(credentials, address);
    },
  };
}
