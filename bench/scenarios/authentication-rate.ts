// `node authentication-rate.ts HOST:PORT CA.pem SECONDS`: opens TLS connections and authenticates with SCRAM
// as fast as possible, closing each immediately. Prints the count.
import { readFileSync } from 'node:fs';
import { Authenticator, clientError, openConnection } from '@moldau/client/test-support/internals';
import { NodeClock, NodeRandom, NodeTlsNetwork } from '@moldau/runtime/node';
import { MECHANISM, USER } from '../systems/secured-listener.ts';

const CONCURRENCY = 16;
const TIMEOUT_MS = 10_000;

const [address = '', ca = '', seconds = ''] = process.argv.slice(2);
const colon = address.lastIndexOf(':');
const [clock, random] = [new NodeClock(), new NodeRandom()];
const options = {
  network: new NodeTlsNetwork({ ca: readFileSync(ca) }),
  authenticator: new Authenticator({ mechanism: MECHANISM, ...USER }, clock, random, TIMEOUT_MS),
  clock,
  random,
  clientId: 'login-rate',
  host: address.slice(0, colon),
  port: Number(address.slice(colon + 1)),
  broker: -1,
  requestTimeout: TIMEOUT_MS,
  connectTimeout: TIMEOUT_MS,
  maxResponseBytes: 1 << 20,
  maxInFlight: 1,
  idleTimeout: Infinity,
  closed: new AbortController().signal,
};
const deadline = performance.now() + Number(seconds) * 1000;
let count = 0;
const worker = async (): Promise<void> => {
  while (performance.now() < deadline) {
    const connection = await openConnection(options);
    connection.close(clientError('CLOSED', 'authentication is complete'));
    count += 1;
  }
};
await Promise.all(Array.from({ length: CONCURRENCY }, worker));
process.stdout.write(`${count}\n`);
process.exit(0);
