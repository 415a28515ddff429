// `moldau console`: serves the web console for any Kafka cluster until SIGTERM or SIGINT.
//
// Invariant: unless users log in, the console is served only on loopback or with --allow-anonymous.
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { HttpListener } from '@moldau/http';
import type { Address } from '@moldau/runtime';
import { NodeClock } from '@moldau/runtime/node';
import type { Command } from 'commander';
import { waitForAbort } from '../command/abort.ts';
import {
  clientCommand,
  commandAction,
  type CommandContext,
  type CommonOptions,
} from '../command/client-command.ts';
import { toConnectOptions } from '../command/client-options.ts';
import { usageFailure } from '../command/command-failure.ts';
import { collectHostNames, parseAddress } from '../command/option-values.ts';
import { VERSION } from '../version.ts';

const DEFAULT_ADDRESS: Address = { host: '127.0.0.1', port: 9080 };
const MAX_BODY_BYTES = 16 * 1024 * 1024;

interface Options extends CommonOptions {
  readonly http?: Address;
  readonly httpAllowHost?: readonly string[];
  readonly httpTlsCert?: string;
  readonly httpTlsKey?: string;
  readonly readOnly?: boolean;
  readonly login?: boolean;
  readonly allowAnonymous?: boolean;
}

export function addConsole(parent: Command): void {
  clientCommand(parent, 'console')
    .description('Serve the web console and the HTTP API until Ctrl-C. Prints "READY URL" on stdout.')
    .option(
      '--http <host:port>',
      'listen address (default: 127.0.0.1:9080, or a free port if that port is in use)',
      parseAddress,
    )
    .option('--http-allow-host <name>', 'a host name that browsers use; may be repeated', collectHostNames)
    .option('--http-tls-cert <file>', 'serve HTTPS with this certificate chain (PEM)')
    .option('--http-tls-key <file>', 'private key for --http-tls-cert (PEM)')
    .option('--read-only', 'reject every change')
    .option('--login', "ignore the profile's SASL credentials, and make each user log in")
    .option('--allow-anonymous', 'permit a non-loopback address although users do not log in')
    .action(commandAction<Options>(serveConsole));
}

async function serveConsole(context: CommandContext, options: Options): Promise<void> {
  const { createConsole, detectMechanisms } = await import('@moldau/console');
  const secureContext = loadCertificate(options);
  const config = context.connection;
  const connection = toConnectOptions({
    ...config,
    clientId: options.clientId ?? 'moldau-console',
    sasl: options.login === true ? undefined : config.sasl,
  });
  const mechanisms = connection.sasl ? undefined : await detectMechanisms(connection, config.timeout);
  if (options.login === true && mechanisms === undefined)
    throw usageFailure(`--login needs a SASL listener, but ${config.brokers.join()} does not use SASL.`);
  const onError = (error: unknown): void => context.reportError(error);
  const listener = await HttpListener.listen({
    address: options.http ?? DEFAULT_ADDRESS,
    fallBackToFreePort: options.http === undefined,
    allowedHosts: options.httpAllowHost ?? [],
    allowHostFlag: '--http-allow-host',
    secureContext: secureContext && (() => secureContext),
    notReadyReason: () => undefined,
    clock: new NodeClock(),
    onError,
  }).catch((error: Error) => {
    throw usageFailure(`Cannot listen: ${error.message}.`, 'Choose another address with --http.');
  });
  await using stack = new AsyncDisposableStack();
  stack.defer(() => listener.close());
  if (listener.exposed && mechanisms === undefined && options.allowAnonymous !== true)
    throw usageFailure(
      `Anyone who can reach ${listener.address.host} would have this command's access to the cluster.`,
      'Use a loopback address in --http, or pass --login or --allow-anonymous.',
    );
  const running = createConsole({
    connection,
    login: mechanisms && { mechanisms },
    readOnly: options.readOnly === true,
    version: VERSION,
    onError,
  });
  stack.defer(() => running.close());
  listener.mount('/', () => Promise.resolve(running.app), { maxBodyBytes: MAX_BODY_BYTES });
  process.stdout.write(`READY ${listener.url}\n`);
  await waitForAbort(context.signal);
}

function loadCertificate({ httpTlsCert, httpTlsKey }: Options): SecureContext | undefined {
  if (httpTlsCert === undefined && httpTlsKey === undefined) return undefined;
  if (httpTlsCert === undefined || httpTlsKey === undefined)
    throw usageFailure('--http-tls-cert and --http-tls-key must be used together.');
  try {
    return createSecureContext({ cert: readFileSync(httpTlsCert), key: readFileSync(httpTlsKey) });
  } catch (error) {
    throw usageFailure(`Cannot load the HTTPS certificate: ${(error as Error).message}`);
  }
}
