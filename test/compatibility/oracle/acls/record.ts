// `node tools/run.mjs test/compatibility/oracle/acls/record.ts --kafka HOST:PORT [--prepare]`
//
// Sends every request under every set of ACLs to a real Kafka, and records the responses in
// kafka-responses.txt. Run it with `--prepare` first, restart Kafka, and run it again without. README.md
// explains how to start Kafka.
import { setTimeout as delay } from 'node:timers/promises';
import { flag, parseFlags } from '../../../harness/flags.ts';
import { NamedConnections } from '../named-connections.ts';
import { requestByName } from '../request-by-name.ts';
import { writeResponses } from '../recorded-responses.ts';
import { prepare, runRounds, type Server } from './run-rounds.ts';

const FLAGS = { kafka: flag.text('the address of Kafka'), prepare: flag.boolean('prepares Kafka') };
const values = parseFlags(FLAGS, process.argv.slice(2));
if (values.kafka === undefined) {
  process.stderr.write(
    'usage: node tools/run.mjs test/compatibility/oracle/acls/record.ts --kafka HOST:PORT [--prepare]\n',
  );
  process.exit(2);
}
const RESPONSES_FILE = new URL('kafka-responses.txt', import.meta.url);
/** Time for a metadata change to reach Kafka's broker. */
const PROPAGATION_MS = 250;
const RESPONSE_TIMEOUT_MS = 20_000;

using connections = new NamedConnections(values.kafka, RESPONSE_TIMEOUT_MS);
const hosts = { admin: '127.0.0.1', client: '127.0.0.2' };
const kafka: Server = {
  hosts,
  send: (role, api, version, fields) =>
    connections.send(role, (client) => requestByName(client, api, fields, version), {
      localAddress: hosts[role],
    }),
  awaitPropagation: () => delay(PROPAGATION_MS),
};
if (values.prepare) await prepare(kafka);
else writeResponses(RESPONSES_FILE, await runRounds(kafka, () => true));
