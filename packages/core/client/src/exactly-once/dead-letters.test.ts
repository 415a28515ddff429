// Tests that a failed record's offset is committed in the same transaction as its dead letter.

import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { setImmediate as settled } from 'node:timers/promises';

import { deadLetter } from '../consumer/run/dead-letter.ts';
import { processingChannel, type ProcessingMessage } from '../diagnostics/channels.ts';
import { KafkaError } from '../errors/kafka-error.ts';
import { ExactlyOnceFixture, FakePartition } from '../../test-support/consumer/exactly-once-fixture.ts';

const ONE_ATTEMPT = { retry: { attempts: 1 } };

/** Creates a fixture whose handler throws for these offsets. */
function failingAt(...offsets: readonly number[]): ExactlyOnceFixture & { readonly calls: string[] } {
  const b = Object.assign(new ExactlyOnceFixture(), { calls: [] as string[] });
  b.handler = (records) => {
    b.calls.push(records.map(({ offset }) => offset).join('+'));
    for (const { offset } of records) if (offsets.includes(offset)) throw new Error(`poison ${offset}`);
  };
  return b;
}

describe('exactlyOnce with onFailure', () => {
  test('processes a failed batch record by record and commits the dead letter with its offset', async () => {
    const b = failingAt(5);
    b.start({ ...ONE_ATTEMPT, onFailure: deadLetter('dlt') });
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4, 5);
    await b.push(q, 7);
    await b.push(p, 6);
    await b.advance(10);
    assert.deepEqual(b.calls, ['4+5+7+6', '4', '5', '7', '6']);
    assert.deepEqual(b.log, [
      'abort',
      'offsets 0:5',
      'commit',
      'abort',
      'send dlt 0:5 poison 5 #1',
      'offsets 0:6',
      'commit',
      'offsets 1:8',
      'commit',
      'offsets 0:7',
      'commit',
    ]);
    assert.deepEqual(b.committed, ['0:5', '0:6', '1:8', '0:7']);
    b.stop.abort();
    assert.equal(await b.result, 'ended');
  });

  test('retries as configured and does not repeat a single-record batch', async () => {
    const b = failingAt(4);
    b.start({ onFailure: deadLetter('dlt') });
    const p = new FakePartition(0);
    await b.push(p, 4);
    await b.advance(10);
    assert.deepEqual(b.log.splice(0), ['abort', 'rewind 0 4']);
    await b.advance(50);
    await b.push(p, 4);
    await b.advance(10);
    assert.deepEqual(b.calls, ['4', '4']);
    assert.deepEqual(b.log, ['abort', 'send dlt 0:4 poison 4 #2', 'offsets 0:5', 'commit']);
  });

  test('skip commits past the record and publishes an event', async () => {
    const events: string[] = [];
    const listen = (message: unknown): unknown => {
      const { event, group, offset, attempts } = message as ProcessingMessage;
      return events.push(`${event} ${group} ${offset} #${attempts}`);
    };
    processingChannel.subscribe(listen);
    const b = failingAt(4);
    b.start({ onFailure: 'skip' });
    const p = new FakePartition(0);
    await b.push(p, 4);
    await b.advance(10);
    await b.advance(50);
    await b.push(p, 4);
    await b.advance(10);
    processingChannel.unsubscribe(listen);
    assert.deepEqual(b.log, ['abort', 'rewind 0 4', 'abort', 'offsets 0:5', 'commit']);
    assert.deepEqual(events, ['retry g 4 #1', 'skipped g 4 #2']);
  });

  test("rewinds to the failed record if the dead letter's transaction aborts", async () => {
    const b = failingAt(5);
    b.start({ ...ONE_ATTEMPT, onFailure: deadLetter('dlt') });
    b.sendErrors = [new KafkaError('NOT_ENOUGH_REPLICAS', { retriable: true })];
    const p = new FakePartition(0);
    await b.push(p, 4, 5, 6);
    await b.advance(10);
    assert.deepEqual(b.log.splice(0), ['abort', 'offsets 0:5', 'commit', 'abort', 'abort', 'rewind 0 5']);
    await b.advance(100);
    await b.push(p, 5, 6);
    await b.advance(10);
    assert.deepEqual(b.log.slice(-5), [
      'send dlt 0:5 poison 5 #2',
      'offsets 0:6',
      'commit',
      'offsets 0:7',
      'commit',
    ]);
  });

  test('stops before the record if its dead letter fails permanently', async () => {
    const b = failingAt(4);
    b.start({ ...ONE_ATTEMPT, onFailure: deadLetter('dlt') });
    b.sendErrors = [new KafkaError('TOPIC_AUTHORIZATION_FAILED')];
    await b.push(new FakePartition(0), 4);
    await b.advance(10);
    const error = (await b.result) as KafkaError;
    assert.equal(error.code, 'TOPIC_AUTHORIZATION_FAILED');
    assert.match(error.message, /dead letter cannot be sent to dlt.*in-0 at offset 4/);
    assert.deepEqual(b.log, ['abort', 'abort', 'rewind 0 4']);
  });

  test('applies onFailure to an undecodable record without calling the handler', async () => {
    const b = failingAt();
    b.start({ onFailure: deadLetter('dlt') });
    const p = new FakePartition(0);
    b.pushUndecodable(p, 4);
    await b.advance(0);
    assert.deepEqual(b.log, ['send dlt 0:4 DESERIALIZATION_FAILED: not JSON #0', 'offsets 0:5', 'commit']);
    assert.deepEqual(b.calls, []);
    const stops = new ExactlyOnceFixture().start();
    stops.pushUndecodable(p, 4);
    assert.equal(((await stops.result) as KafkaError).code, 'DESERIALIZATION_FAILED');
  });

  test('a revocation waits only for the current record', async () => {
    const b = failingAt(4, 5, 6);
    let finish = (): void => {};
    const failingHandler = b.handler;
    b.handler = async (records, tx) => {
      if (records.length === 1) await new Promise<void>((resolve) => (finish = resolve));
      await failingHandler(records, tx);
    };
    b.start({ ...ONE_ATTEMPT, onFailure: 'skip' });
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    await b.push(p, 4, 5);
    await b.push(q, 6);
    await b.advance(10);
    const revoked = b.revoke!([p], new AbortController().signal);
    finish();
    await revoked;
    assert.deepEqual(b.log, ['abort', 'abort', 'rewind 1 6']);
    await settled();
    assert.deepEqual(b.committed, []);
  });

  test('does not count a group or producer error as a record failure', async () => {
    const b = new ExactlyOnceFixture().start({ ...ONE_ATTEMPT, onFailure: 'skip' });
    const fenced = new KafkaError('PRODUCER_FENCED', { fatal: true });
    b.commitErrors = [new KafkaError('ILLEGAL_GENERATION', { abortable: true }), fenced];
    const p = new FakePartition(0);
    await b.push(p, 4);
    await b.advance(10);
    await b.advance(1_000);
    await b.push(p, 4);
    await b.advance(10);
    assert.equal(await b.result, fenced);
    assert.deepEqual(b.committed, []);
  });

  test('rejects a dead-letter producer, which would be outside the transaction', async () => {
    const producer = { send: () => assert.fail('must not be called') };
    const b = new ExactlyOnceFixture().start({ onFailure: deadLetter('dlt', { producer }) });
    assert.match(((await b.result) as Error).message, /INVALID_ARGUMENT: .*producer/);
  });
});
