// `node tools/run.mjs test/oracle/acls/main.ts --kafka HOST:PORT [--prepare]`
//
// Sends every request under every set of ACLs to a real Kafka, and records the responses in
// kafka-responses.txt. Run it with `--prepare` first, restart Kafka, and run it again without. README.md
// explains how to start Kafka.
import { parseArgs } from 'node:util';
import { setTimeout as delay } from 'node:timers/promises';
import type { StructValue } from '@moldau/protocol/test-support';
import { WireClient } from '../../harness/wire-client.ts';
import { requestByName } from '../request-by-name.ts';
import { writeResponses } from '../recorded-responses.ts';
import { prepare, runRounds, type Server } from './run-rounds.ts';

const { values } = parseArgs({ options: { kafka: { type: 'string' }, prepare: { type: 'boolean' } } });
if (values.kafka === undefined) {
  process.stderr.write('usage: node tools/run.mjs test/oracle/acls/main.ts --kafka HOST:PORT [--prepare]\n');
  process.exit(2);
}
const port = Number(values.kafka.slice(values.kafka.lastIndexOf(':') + 1));
const RESPONSES_FILE = new URL('kafka-responses.txt', import.meta.url);
/** Time for a metadata change to reach Kafka's broker. */
const PROPAGATION_MS = 250;
const RESPONSE_TIMEOUT_MS = 20_000;

class Kafka implements Server {
  readonly hosts = { admin: '127.0.0.1', client: '127.0.0.2' };
  readonly #clients = new Map<string, WireClient>();

  async send(
    role: 'admin' | 'client',
    api: string,
    version: number,
    fields: Record<string, unknown>,
  ): Promise<StructValue> {
    let client = this.#clients.get(role);
    const timeout = new AbortController();
    try {
      client ??= await WireClient.open(port, { localAddress: this.hosts[role] });
      this.#clients.set(role, client);
      return await Promise.race([
        requestByName(client, api, fields, version),
        delay(RESPONSE_TIMEOUT_MS, undefined, { signal: timeout.signal }).then(() => {
          throw new Error('timed out waiting for a response');
        }),
      ]);
    } catch (error) {
      client?.close();
      this.#clients.delete(role);
      return { noResponse: (error as Error).message };
    } finally {
      timeout.abort();
    }
  }

  awaitPropagation(): Promise<void> {
    return delay(PROPAGATION_MS);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }
}

const kafka = new Kafka();
if (values.prepare === true) await prepare(kafka);
else writeResponses(RESPONSES_FILE, await runRounds(kafka, () => true));
kafka.close();
