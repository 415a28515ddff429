// Serves the web console on the HTTP listener of `moldau serve`.
//
// Invariant: no code of the console or the client is loaded before the console's first request.
import type { RunningBrokers } from '@moldau/broker';
import type { Logger } from '@moldau/broker/logger';
import type { HttpListener } from '@moldau/http';
import { VERSION } from '../version.ts';

export function mountConsole(listener: HttpListener, running: RunningBrokers, logger: Logger): void {
  if (listener.exposed) return;
  running.recordHistory();
  const load = async () => {
    const { createConsole } = await import('@moldau/console');
    return createConsole({
      connection: { brokers: running.addresses.map(({ host, port }) => `${host}:${port}`) },
      version: VERSION,
      onError: (err) => logger.error({ event: 'http.request_failed', err }, 'http request failed'),
    }).app;
  };
  listener.mount('/', load, { ownAuthentication: true, maxBodyBytes: 16 * 1024 * 1024 });
}
