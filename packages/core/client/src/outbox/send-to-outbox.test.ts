import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sendToOutbox } from './send-to-outbox.ts';

const failWith = (fields: object) => ({
  query: () => Promise.reject(Object.assign(new Error('of the driver'), fields)),
});

test('names the remedy if the outbox is missing, or if the user lacks the grant', async () => {
  for (const [fields, message] of [
    [{ code: '3F000' }, /has no outbox.*moldau cdc --outbox/s],
    [{ code: '42501' }, /GRANT EXECUTE ON FUNCTION _moldau_outbox.send/],
    [{ code: 'P2010', meta: { code: '42501' } }, /GRANT EXECUTE/],
  ] as const)
    await assert.rejects(sendToOutbox(failWith(fields), 'orders', { value: '1' }), {
      code: 'INVALID_STATE',
      message,
    });
});

test("passes on the driver's other errors, and those of the application's own table", async () => {
  const record = { value: '1' };
  await assert.rejects(sendToOutbox(failWith({ code: '40001' }), 'orders', record), { code: '40001' });
  const sent = sendToOutbox(failWith({ code: '42501' }), 'orders', record, { table: 'public.outbox' });
  await assert.rejects(sent, { code: '42501' });
});
