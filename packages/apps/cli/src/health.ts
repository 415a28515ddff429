// `moldau health`: requests /healthz or /readyz, for the health check of a container image without curl.
//
// Invariants:
// - A failed probe exits with 1, whatever the cause, because Docker reserves the exit code 2.
// - The command loads neither the broker nor the client, because it runs every few seconds.
// - As in Kubernetes' probes, the server's certificate is not verified. The request contains no secret.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Command } from 'commander';
import { EXIT } from './command/exit-code.ts';

const DEFAULT_ADDRESS = '127.0.0.1:9080';
const ADDRESS_HINT = 'Pass the URL that the broker logs as http.listening. It is not the Kafka port.';
const TIMEOUT_MS = 5000;
/** Only the start of a response is printed, because the URL might belong to another program. */
const MAX_PRINTED_CHARS = 200;

export function addHealth(parent: Command): void {
  parent
    .command('health')
    .description(
      'Check that a broker or a Connect worker is alive. Exits with 0 if it is, and with 1 if not.',
    )
    .argument(
      '[url]',
      `the HTTP listener, as a URL or host:port (default: MOLDAU_HTTP, or ${DEFAULT_ADDRESS})`,
    )
    .option('--ready', 'check that it is also ready for clients')
    .action(async (url: string | undefined, { ready }: { readonly ready?: boolean }) => {
      const target = url ?? (process.env.MOLDAU_HTTP || DEFAULT_ADDRESS);
      try {
        process.stdout.write(`${await probe(target, ready === true ? '/readyz' : '/healthz')}\n`);
      } catch (error) {
        const { message, code } = error as NodeJS.ErrnoException;
        const reason = code === 'ABORT_ERR' ? `no response within ${TIMEOUT_MS} ms` : message || code;
        process.stderr.write(`moldau: the health check of ${target} failed: ${reason}\n`);
        if (code !== undefined && code !== 'ABORT_ERR') process.stderr.write(`        ${ADDRESS_HINT}\n`);
        process.exitCode = EXIT.failed;
      }
    });
}

/** Resolves to the response body. Without a scheme in `target`, tries HTTP and then HTTPS. */
async function probe(target: string, path: string): Promise<string> {
  if (target === 'off') throw new Error('the HTTP listener is disabled');
  // As the host of a URL, a number would be an IPv4 address.
  if (/^:?\d+$/.test(target)) throw new Error(`expected a URL or host:port, such as ${DEFAULT_ADDRESS}`);
  const hasScheme = /^https?:\/\//.test(target);
  const url = new URL(path, hasScheme ? target : `http://${target}`);
  if (url.hostname === '0.0.0.0') url.hostname = '127.0.0.1';
  if (url.hostname === '[::]') url.hostname = '[::1]';
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  try {
    return await get(url, signal);
  } catch (error) {
    // A TLS listener closes the connection, or sends an alert that is not valid HTTP.
    if (hasScheme || !/^(?:ECONNRESET|HPE_)/.test((error as NodeJS.ErrnoException).code ?? '')) throw error;
    url.protocol = 'https:';
    return get(url, signal);
  }
}

/** @throws Error if the status is not 200 */
async function get(url: URL, signal: AbortSignal): Promise<string> {
  const client =
    url.protocol === 'https:'
      ? process.getBuiltinModule('node:https')
      : process.getBuiltinModule('node:http');
  const options = { signal, agent: false, rejectUnauthorized: false };
  const [response] = (await once(client.get(url, options), 'response')) as [IncomingMessage];
  let text = '';
  for await (const chunk of response) if ((text += String(chunk)).length > MAX_PRINTED_CHARS) break;
  text = text.slice(0, MAX_PRINTED_CHARS).trim();
  if (response.statusCode !== 200) throw new Error(`${text} (HTTP ${response.statusCode})`);
  return text;
}
