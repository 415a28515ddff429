// `node tools/run.mjs test/oracle/acls/main.ts --kafka HOST:PORT [--prepare]`
//
// Sends every request under every set of ACLs to a real Kafka, and records the responses in
// kafka-responses.txt. Run it with `--prepare` first, restart Kafka, and run it again without. README.md
// explains how to start Kafka.
import { parseArgs } from 'node:util';
import { setTimeout as delay } from 'node:timers/promises';
import type { StructValue } from '../../../packages/protocol/gen/interpreter.ts';
import { WireClient } from '../../crash/wire-client.ts';
import { askByName } from '../ask-by-name.ts';
import { writeAnswers } from '../kept-answers.ts';
import { prepare, walk, type Server } from './walk.ts';

const { values } = parseArgs({ options: { kafka: { type: 'string' }, prepare: { type: 'boolean' } } });
if (values.kafka === undefined) {
  process.stderr.write('usage: node tools/run.mjs test/oracle/acls/main.ts --kafka HOST:PORT [--prepare]\n');
  process.exit(2);
}
const port = Number(values.kafka.slice(values.kafka.lastIndexOf(':') + 1));
const ANSWERS = new URL('kafka-answers.txt', import.meta.url);
/** Time for a metadata change to reach Kafka's broker. */
const SETTLE_MS = 250;
const ANSWER_LIMIT_MS = 20_000;

class Kafka implements Server {
  readonly hosts = { admin: '127.0.0.1', client: '127.0.0.2' };
  readonly #clients = new Map<string, WireClient>();

  async ask(
    who: 'admin' | 'client',
    api: string,
    version: number,
    fields: Record<string, unknown>,
  ): Promise<StructValue> {
    let client = this.#clients.get(who);
    const late = new AbortController();
    try {
      client ??= await WireClient.open(port, this.hosts[who]);
      this.#clients.set(who, client);
      return await Promise.race([
        askByName(client, api, fields, version),
        delay(ANSWER_LIMIT_MS, undefined, { signal: late.signal }).then(() => {
          throw new Error('timed out waiting for a response');
        }),
      ]);
    } catch (error) {
      client?.close();
      this.#clients.delete(who);
      return { noAnswer: (error as Error).message };
    } finally {
      late.abort();
    }
  }

  settle(): Promise<void> {
    return delay(SETTLE_MS);
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }
}

const kafka = new Kafka();
if (values.prepare === true) await prepare(kafka);
else writeAnswers(ANSWERS, await walk(kafka, () => true));
kafka.close();
