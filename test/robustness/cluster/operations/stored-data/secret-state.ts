// The stored secret of a connector. A webhook must send it, without a change of its config.
//
// Invariant: a check produces its record only while it listens on the stored address. Concurrent checks
// therefore take turns, and none receives another's record.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { until } from '../deployment.ts';
import type { FixtureBroker } from './fixture-broker.ts';
import { callConnect, send } from './fixture-requests.ts';

/** The name of the connector and of its topic. */
const NAME = 'authorized';
const ADDRESS = { host: '127.0.0.96', port: 25_899 };
const AUTHORIZATION = 'Bearer the secret of the webhook';

export async function writeSecret(broker: FixtureBroker): Promise<void> {
  await broker.kafka.admin.topics.create({ topic: NAME, partitions: 1 });
  await callConnect(broker, 'PUT', `/${NAME}/config`, {
    'connector.class': 'webhook',
    topics: NAME,
    'http.url': `http://${ADDRESS.host}:${ADDRESS.port}/`,
    'http.headers.authorization': AUTHORIZATION,
    'offset.flush.interval.ms': '200',
  });
  await deliver(broker, 0);
}

export function checkSecret(broker: FixtureBroker): Promise<void> {
  return deliver(broker, 1);
}

/** Produces the record with this offset, and checks that it is the only one that the webhook then sends. */
async function deliver(broker: FixtureBroker, offset: number): Promise<void> {
  // The address would otherwise be taken for as long as the worker needs to start.
  await until('the webhook runs', async () => {
    const { tasks } = (await callConnect(broker, 'GET', `/${NAME}/status`)) as { tasks: { state: string }[] };
    return tasks[0]?.state === 'RUNNING';
  });
  const requests: unknown[] = [];
  await using server = createServer((request, response) => {
    void text(request).then((body) => {
      // The webhook of any check probes the address, with a request that has no body.
      if (body !== '') requests.push([request.headers.authorization, body.trim()]);
      response.setHeader('connection', 'close').end();
    });
  });
  await until('the stored address is free', () =>
    once(server.listen(ADDRESS), 'listening').then(
      () => true,
      () => false,
    ),
  );
  const value = JSON.stringify({ offset });
  await send(broker.kafka, NAME, value);
  await until('the webhook has committed', async () => {
    const [committed] = await broker.kafka.admin.groups.committed(`connect-${NAME}`);
    return committed?.offset === offset + 1;
  });
  assert.deepEqual(requests, [[AUTHORIZATION, value]]);
}
