// The HTTP listener of `moldau serve`: its flags, and the apps that are mounted on it.
//
// Invariants:
// - The listener is bound before recovery starts, so that the probes are answered during a long recovery.
// - Every app is imported lazily, at its first request.
import type { RunningBrokers } from '@moldau/broker';
import type { Logger } from '@moldau/broker/logger';
import { HttpListener } from '@moldau/http';
import type { Address, Clock } from '@moldau/runtime';
import { type Command, Option } from 'commander';
import { collectList, parseAddress } from '../command/option-values.ts';
import { loadMetricsApp } from './metrics-service.ts';
import { mountConsole } from './console-service.ts';

const DEFAULT_ADDRESS: Address = { host: '127.0.0.1', port: 9080 };

export interface HttpOptions {
  readonly http?: Address | 'off';
  readonly httpAllowHost?: readonly string[];
}

export function addHttpOptions(command: Command): void {
  command
    .addOption(
      new Option(
        '--http <host:port>',
        'address for health checks and metrics, or "off" (default: 127.0.0.1:9080, or a free port if that ' +
          'port is in use)',
      )
        .env('MOLDAU_HTTP')
        .argParser((text) => (text === 'off' ? text : parseAddress(text))),
    )
    .addOption(
      new Option('--http-allow-host <name>', 'a host name that HTTP clients use; may be repeated')
        .env('MOLDAU_HTTP_ALLOW_HOST')
        .argParser(collectList),
    );
}

export interface HttpService {
  /** Mounts the apps. Call it once the brokers are running. */
  onStarted(running: RunningBrokers): void;
  /** Makes /readyz fail and ends streaming responses. */
  drain(): void;
  close(): Promise<void>;
}

/**
 * Binds the HTTP listener. Returns undefined for `--http off`.
 *
 * @throws Error if the address cannot be bound
 */
export async function startHttpService(
  options: HttpOptions,
  { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
): Promise<HttpService | undefined> {
  if (options.http === 'off') return undefined;
  let brokers: RunningBrokers | undefined;
  const listener = await HttpListener.listen({
    address: options.http ?? DEFAULT_ADDRESS,
    fallBackToFreePort: options.http === undefined,
    allowedHosts: options.httpAllowHost ?? [],
    allowHostFlag: '--http-allow-host',
    notReadyReason: () => (brokers === undefined ? 'recovering' : undefined),
    clock,
    onError: (err) => logger.error({ event: 'http.request_failed', err }, 'http request failed'),
  }).catch((error: NodeJS.ErrnoException) => {
    throw new Error(
      `the HTTP listener failed: ${error.message}. Choose another address with --http, or use --http off.`,
    );
  });
  logger.info({ event: 'http.listening', url: listener.url }, 'http listener started');
  return {
    onStarted(running) {
      brokers = running;
      mountConsole(listener, running, logger);
      listener.mount('/metrics', () => loadMetricsApp(running.metrics, clock), { monitoring: true });
    },
    drain: () => listener.drain(),
    close: () => listener.close(),
  };
}
