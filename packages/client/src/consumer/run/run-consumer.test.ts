import assert from 'node:assert/strict';
import { setImmediate as settled } from 'node:timers/promises';
import { describe, test } from 'node:test';

import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';

import { processingChannel, type ProcessingMessage } from '../../diagnostics/channels.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { ConsumerRecord, Headers } from '../../record.ts';
import type {
  OwnedPartition,
  RawRecord,
  RecordSource,
  SkippedRecord,
  TakenRecords,
} from '../record-source.ts';
import { deadLetter } from './dead-letter.ts';
import { runConsumer } from './run-consumer.ts';
import { StalledWork } from './stalled-work.ts';
import type { ProcessingContext, RunContext, RunOptions } from './run-options.ts';

type Rec = ConsumerRecord<string, string | null, string>;

/** A partition that a test can lose. */
class FakePartition implements OwnedPartition {
  readonly topic = 't';
  readonly partition: number;
  readonly #away = new AbortController();
  readonly signal = this.#away.signal;

  constructor(partition: number) {
    this.partition = partition;
  }

  lose(): void {
    this.#away.abort(new Error('lost'));
  }
}

/** A RecordSource that returns the records a test pushes and logs the calls it receives. */
class FakeSource implements RecordSource<Rec> {
  readonly said: string[] = [];
  readonly givenBack: number[] = [];
  readonly #queue: (TakenRecords<Rec> | KafkaError)[] = [];
  #wake: (() => void) | undefined;
  revoke: ((partitions: readonly OwnedPartition[], deadline: AbortSignal) => Promise<void>) | undefined;
  readonly undecodable = new Map<KafkaError, SkippedRecord>();

  push(
    partition: FakePartition,
    ...records: readonly (readonly [offset: number, key: string | null])[]
  ): void {
    const all = records.map(([offset, key]) => record(partition.partition, offset, key));
    this.#put({ partition, records: all, nextOffset: all.at(-1)!.offset + 1, highWatermark: 100 });
  }

  pushUndecodable(partition: FakePartition, offset: number): void {
    const error = clientError('DESERIALIZATION_FAILED', 'not JSON');
    this.undecodable.set(error, {
      partition,
      record: this.raw(record(partition.partition, offset, 'k')),
      nextOffset: offset + 1,
    });
    this.#put(error);
  }

  #put(one: TakenRecords<Rec> | KafkaError): void {
    this.#queue.push(one);
    this.#wake?.();
  }

  async take(_max: number, signal?: AbortSignal): Promise<TakenRecords<Rec> | undefined> {
    while (this.#queue.length === 0) {
      signal?.throwIfAborted();
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        signal?.addEventListener('abort', () => resolve(), { once: true });
      });
    }
    const next = this.#queue.shift()!;
    if (next instanceof KafkaError) throw next;
    return next;
  }

  takeNow(): undefined {
    return undefined;
  }
  skip(error: KafkaError): SkippedRecord | undefined {
    return this.undecodable.get(error);
  }
  raw(of: Rec): RawRecord {
    const bytes = (text: string | null): Uint8Array | null => (text === null ? null : Buffer.from(text));
    return { ...of, key: bytes(of.key), value: bytes(of.value) };
  }
  done(partition: OwnedPartition, nextOffset: number): void {
    this.said.push(`done ${partition.partition} ${nextOffset}`);
  }
  hold(partition: OwnedPartition): void {
    this.said.push(`hold ${partition.partition}`);
  }
  release(partition: OwnedPartition): void {
    this.said.push(`release ${partition.partition}`);
  }
  rewind(): void {
    assert.fail('run() must not rewind');
  }
  giveBack(partition: OwnedPartition): void {
    this.givenBack.push(partition.partition);
  }
  takeOverCommits(): Promise<() => void> {
    assert.fail('run() must not suspend auto-commit');
  }
  committed(): void {
    assert.fail('run() must not report external commits');
  }
  onRevoke(
    listener: (partitions: readonly OwnedPartition[], deadline: AbortSignal) => Promise<void>,
  ): () => void {
    this.revoke = listener;
    return () => this.said.push('unsubscribed');
  }
  async commit(): Promise<void> {
    this.said.push('commit');
  }
}

function record(partition: number, offset: number, key: string | null): Rec {
  const headers = [] as unknown as Headers;
  return { topic: 't', partition, offset, timestamp: 5, key, value: `v${offset}`, headers, leaderEpoch: 1 };
}

/** Runs over a fake source. Each handler call stays pending until the test completes it. */
class Bench {
  readonly source = new FakeSource();
  readonly clock = new SimulatedClock();
  readonly stop = new AbortController();
  readonly calls: string[] = [];
  readonly open = new Map<
    string,
    { resolve(): void; reject(error: unknown): void; context: ProcessingContext }
  >();
  readonly sent: { topic: string; headers: unknown }[] = [];
  readonly stalled = new StalledWork();
  sendFails: KafkaError[] = [];
  left = false;
  result: Promise<unknown>;

  constructor(
    options: Partial<Omit<RunOptions<Rec>, 'handler' | 'batch'>> & {
      readonly batch?: { records: number };
    } = {},
  ) {
    const context: RunContext = {
      clientId: 'c',
      group: 'g',
      clock: this.clock,
      random: { integer: (bound) => bound / 2, bytes: (count) => new Uint8Array(count) },
      deadLetters: () => ({
        send: async (topic, letter) => {
          const failure = this.sendFails.shift();
          if (failure !== undefined) throw failure;
          this.sent.push({ topic, headers: letter.headers });
          return { topic, partition: 0, offset: 1, timestamp: 1 };
        },
      }),
      stalled: this.stalled,
      leave: async () => {
        this.left = true;
      },
    };
    const handler = (given: Rec | readonly Rec[], call: ProcessingContext): Promise<void> => {
      const records = Array.isArray(given) ? (given as readonly Rec[]) : [given as Rec];
      const name = `${records[0]!.partition}:${records.map((one) => one.offset).join('+')}`;
      this.calls.push(`${name}#${call.attempt}`);
      return new Promise<void>((resolve, reject) => this.open.set(name, { resolve, reject, context: call }));
    };
    const all = { signal: this.stop.signal, ...options, handler } as RunOptions<Rec>;
    this.result = runConsumer(this.source, all, context).then(
      () => 'ended',
      (error: unknown) => error,
    );
  }

  async end(name: string, error?: unknown): Promise<void> {
    const call = this.open.get(name);
    assert(call !== undefined, `no handler call is pending for ${name}`);
    this.open.delete(name);
    if (error === undefined) call.resolve();
    else call.reject(error);
    await settled();
  }

  async advance(ms: number): Promise<void> {
    this.clock.advance(ms);
    await settled();
  }
}

describe('run', () => {
  test('runs handlers concurrently, marks only the completed prefix as done, and drains and commits on stop', async () => {
    const b = new Bench({ concurrency: 2, order: 'none' });
    b.source.push(new FakePartition(0), [1, 'a'], [2, 'a'], [3, 'b']);
    await settled();
    assert.deepEqual(b.calls, ['0:1#1', '0:2#1']);
    await b.end('0:2');
    assert.deepEqual(b.source.said, []);
    b.stop.abort();
    await settled();
    assert.equal(b.open.get('0:1')!.context.ending.aborted, true);
    assert.equal(b.open.get('0:1')!.context.signal.aborted, false);
    await b.end('0:1');
    await b.end('0:3');
    assert.equal(await b.result, 'ended');
    assert.deepEqual(b.source.said, ['done 0 3', 'done 0 4', 'commit', 'unsubscribed']);
  });

  test('retries a failed record in place after the backoff while other partitions continue', async () => {
    const b = new Bench({ retry: { attempts: 3, backoff: { initial: 100 } }, otherwise: 'skip' });
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    b.source.push(p, [1, null], [2, null]);
    b.source.push(q, [7, null]);
    await settled();
    await b.end('0:1', new Error('first'));
    assert.deepEqual(b.calls, ['0:1#1', '1:7#1']);
    await b.end('1:7');
    await b.advance(99);
    assert.equal(b.calls.length, 2);
    await b.advance(1);
    await b.end('0:1', new Error('second'));
    await b.advance(200);
    await b.end('0:1', new Error('third'));
    assert.deepEqual(b.calls.slice(2), ['0:1#2', '0:1#3', '0:2#1']);
    assert.deepEqual(b.source.said, ['done 1 8', 'done 0 2'], 'a skipped record counts as processed');
  });

  test('with onFailure stop, throws the handler\'s error and does not commit the record', async () => {
    const b = new Bench({ retry: { attempts: 1 }, concurrency: 3, order: 'none' });
    b.source.push(new FakePartition(0), [1, null], [2, null], [3, null]);
    await settled();
    await b.end('0:1');
    const poison = new Error('poison');
    await b.end('0:2', poison);
    await b.end('0:3');
    assert.equal(await b.result, poison);
    assert.deepEqual(b.source.said, ['done 0 2', 'commit', 'unsubscribed']);
  });

  test('retries a dead letter and marks the record as done only after it is sent', async () => {
    const b = new Bench({ retry: { attempts: 1, backoff: { initial: 100 } }, otherwise: deadLetter('dlt') });
    b.sendFails = [new KafkaError('NOT_ENOUGH_REPLICAS', { retriable: true })];
    b.source.push(new FakePartition(0), [1, null], [2, null]);
    await settled();
    await b.end('0:1', new Error('poison'));
    assert.deepEqual([b.sent.length, b.source.said.length], [0, 0]);
    assert.match(b.stalled.why!, /dead letter for t-0 offset 1 cannot be sent to dlt/);
    await b.advance(100);
    assert.equal(b.sent[0]!.topic, 'dlt');
    assert.equal(b.stalled.why, undefined);
    assert.deepEqual(b.source.said, ['done 0 2']);
    assert.deepEqual(b.calls, ['0:1#1', '0:2#1']);
  });

  test('stops before the record if its dead letter fails permanently', async () => {
    const b = new Bench({ retry: { attempts: 1 }, otherwise: deadLetter('dlt') });
    b.sendFails = [new KafkaError('MESSAGE_TOO_LARGE', {})];
    b.source.push(new FakePartition(0), [1, null]);
    await settled();
    await b.end('0:1', new Error('poison'));
    const error = (await b.result) as KafkaError;
    assert.equal(error.code, 'MESSAGE_TOO_LARGE');
    assert.match(error.message, /t-0 at offset 1/);
    assert.deepEqual(b.source.said, ['commit', 'unsubscribed']);
  });

  test('applies onFailure to an undecodable record in order, without calling the handler', async () => {
    const b = new Bench({ otherwise: deadLetter('dlt') });
    const p = new FakePartition(0);
    b.source.push(p, [1, null]);
    b.source.pushUndecodable(p, 2);
    b.source.push(p, [3, null]);
    await settled();
    assert.equal(b.sent.length, 0);
    await b.end('0:1');
    assert.equal(b.sent.length, 1);
    assert.deepEqual(b.calls, ['0:1#1', '0:3#1']);
    assert.deepEqual(b.source.said, ['done 0 2', 'done 0 3']);
  });

  test('retries a failed batch record by record', async () => {
    const b = new Bench({ batch: { records: 3 }, retry: { attempts: 1 }, otherwise: deadLetter('dlt') });
    b.source.push(new FakePartition(0), [1, null], [2, null], [3, null]);
    await settled();
    await b.end('0:1+2+3', new Error('one of them'));
    await b.end('0:1');
    await b.end('0:2', new Error('it was 2'));
    await b.end('0:3');
    assert.deepEqual(b.calls, ['0:1+2+3#1', '0:1#1', '0:2#1', '0:3#1']);
    assert.equal(b.sent.length, 1);
    assert.deepEqual(b.source.said, ['done 0 2', 'done 0 3', 'done 0 4']);
  });

  test('on revocation, waits for handlers until the deadline and then aborts them, while other partitions continue', async () => {
    const b = new Bench({ concurrency: 2 });
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    b.source.push(p, [1, null], [2, null]);
    b.source.push(q, [7, null]);
    await settled();
    const deadline = new AbortController();
    let given = false;
    const revoked = b.source.revoke!([p], deadline.signal).then(() => (given = true));
    const { context } = b.open.get('0:1')!;
    assert.equal(context.ending.aborted, true);
    await settled();
    assert.equal(given, false);
    deadline.abort();
    await revoked;
    assert.equal(context.signal.aborted, true);
    await b.end('0:1');
    await b.end('1:7');
    assert.deepEqual(b.source.said, ['done 1 8'], '0:1 finished after the deadline');
    assert.deepEqual(b.calls, ['0:1#1', '1:7#1']);
  });

  test('aborts the handler of a lost partition immediately and ignores its error', async () => {
    const b = new Bench({ retry: { attempts: 1 } });
    const [p, q] = [new FakePartition(0), new FakePartition(1)];
    b.source.push(p, [1, null]);
    b.source.push(q, [7, null]);
    await settled();
    p.lose();
    await b.end('0:1', new Error('cancelled'));
    await b.end('1:7');
    assert.deepEqual(b.source.said, ['done 1 8']);
  });

  test('leaves a record unprocessed if its handler throws after stopSignal', async () => {
    const b = new Bench({ retry: { attempts: 1 }, otherwise: 'skip' });
    b.source.push(new FakePartition(0), [1, null]);
    await settled();
    b.open.get('0:1')!.context.ending.addEventListener('abort', () => void b.end('0:1', new Error('early')));
    b.stop.abort();
    assert.equal(await b.result, 'ended');
    assert.deepEqual(b.source.said, ['commit', 'unsubscribed']);
  });

  test('waits at most drainTimeout for handlers when stopping', async () => {
    const b = new Bench({ drainTimeout: 500 });
    b.source.push(new FakePartition(0), [1, null]);
    await settled();
    b.stop.abort();
    await settled();
    const { context } = b.open.get('0:1')!;
    await b.advance(500);
    assert.equal(await b.result, 'ended');
    assert.equal(context.signal.aborted, true);
  });

  test('reports a repeatedly failing record until its partition is lost', async () => {
    const b = new Bench({ retry: { attempts: Infinity, backoff: { initial: 1, max: 1 } } });
    const partition = new FakePartition(0);
    b.source.push(partition, [1, null]);
    await settled();
    for (const times of [1, 2, 3]) {
      assert.equal(b.stalled.why, undefined);
      await b.end('0:1', new Error(`failure ${times}`));
      if (times < 3) await b.advance(2);
    }
    assert.match(b.stalled.why!, /3 times for the record at t-0 offset 1, .*: failure 3$/);
    partition.lose();
    await settled();
    assert.equal(b.stalled.why, undefined);
  });

  test('the watchdog reports a slow handler without interrupting it', async () => {
    const messages: ProcessingMessage[] = [];
    const listen = (message: unknown): unknown => messages.push(message as ProcessingMessage);
    processingChannel.subscribe(listen);
    const b = new Bench({ watchdog: { after: 1_000 } });
    b.source.push(new FakePartition(0), [1, 'k']);
    await settled();
    await b.advance(1_000);
    processingChannel.unsubscribe(listen);
    assert.deepEqual(
      messages.map(({ event, topic, partition, offset, key, delay }) => [
        event,
        topic,
        partition,
        offset,
        key,
        delay,
      ]),
      [['stalled', 't', 0, 1, 'k', 1_000]],
    );
    assert.match(b.stalled.why!, /t-0 offset 1/);
    await b.end('0:1');
    assert.equal(b.stalled.why, undefined);
    assert.deepEqual(b.source.said, ['done 0 2']);
    assert.equal(b.left, false);
  });

  test('with watchdog action leave, fails the run, commits the prefix and leaves the group', async () => {
    const b = new Bench({ watchdog: { after: 1_000, action: 'leave' } });
    b.source.push(new FakePartition(0), [1, null]);
    await settled();
    await b.advance(1_000);
    const error = (await b.result) as KafkaError;
    assert.match(error.message, /^TIMED_OUT: .*t-0 at offset 1, group g/);
    assert.equal(b.left, true);
    assert.deepEqual(b.source.said, ['commit', 'unsubscribed']);
  });

  test('rejects an invalid option and names it', () => {
    const none = { handler: () => undefined } as unknown as RunOptions<Rec>;
    const context = { random: undefined } as unknown as RunContext;
    assert.throws(
      () => void runConsumer(new FakeSource(), { ...none, concurrency: 0 }, context),
      /INVALID_ARGUMENT: concurrency/,
    );
  });
});
