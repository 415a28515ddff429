import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseOutboxMessage } from './outbox-message.ts';

test("rejects a scheduled message that has one of the scheduler's headers", () => {
  const message = { topic: 't', value: '', schedule: { id: 'a', due: { delayMs: 0 } } };
  const parse = (name: string) =>
    parseOutboxMessage(Buffer.from(JSON.stringify({ ...message, headers: [[name, btoa('100')]] })));
  assert.equal(parse('every')?.topic, 't');
  assert.equal(parse('moldau.schedule.every'), undefined);
});
