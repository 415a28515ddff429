import assert from 'node:assert/strict';
import { test } from 'node:test';
import { string } from '../serde/primitives.ts';
import { SerdeNotReadyError } from '../serde/serde.ts';
import { topic } from '../topic.ts';
import { parseOutboxMessage } from './outbox-message.ts';
import { toOutboxMessage } from './send-to-outbox.ts';

const WITHOUT_ID = {
  registry: 'http://localhost/',
  subject: 'events-value',
  schemaType: 'AVRO',
  schema: '"string"',
  autoRegister: true,
  normalize: false,
  body: Buffer.from('a'),
} as const;

test('only the first record waits for a registry that is unavailable', async () => {
  const silent = Promise.withResolvers<void>();
  const responses = [
    () => Promise.reject(Object.assign(new Error('down'), { retriable: true })),
    () => silent.promise,
  ];
  const send = createSender(() => responses.shift()!());
  assert.deepEqual([await send(), await send()], [WITHOUT_ID, WITHOUT_ID]);
  assert.equal(responses.length, 0);
  silent.resolve();
});

test('a record fails if the registry rejects its schema', async () => {
  await assert.rejects(createSender(() => Promise.reject(new Error('incompatible')))(), /incompatible/);
});

function createSender(load: () => Promise<void>): () => Promise<unknown> {
  const value = {
    ...string(),
    serialize(): never {
      throw new SerdeNotReadyError('a schema', load);
    },
    serializeWithoutId: () => Promise.resolve(WITHOUT_ID),
  };
  const events = topic('events', { value });
  return async () => parseOutboxMessage(Buffer.from(await toOutboxMessage(events, { value: 'a' })))?.value;
}
