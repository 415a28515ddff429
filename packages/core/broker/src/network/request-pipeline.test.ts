import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestPipeline, type EncodedResponse } from './request-pipeline.ts';

/** The size of a request with a name of two characters, including its length. */
const FRAME_BYTES = 8;

/** Creates a pipeline that records its effects. The test completes requests manually. */
function createRecordingPipeline(yieldIfNeeded: () => Promise<void> | undefined = () => undefined) {
  const lines: string[] = [];
  const callbacks = new Map<string, (response: EncodedResponse | undefined) => void>();
  const soon: (() => void)[] = [];
  const pipeline = new RequestPipeline({
    yieldIfNeeded,
    defer: (callback) => soon.push(callback),
    start({ frame }, respond) {
      const name = frame.toString('latin1', 2);
      lines.push(`start ${name}`);
      callbacks.set(name, respond);
    },
    send: ({ chunks }) => lines.push(`send ${Buffer.concat(chunks).toString()}`),
    finished: (bytes) => lines.push(`free ${bytes}`),
  });
  return {
    pipeline,
    receive: (name: string) => {
      const frame = Buffer.from(`\0\0${name}`, 'latin1');
      frame.writeInt16BE(name.startsWith('p') ? 0 : 3, 0);
      pipeline.receive({ frame, memory: undefined });
    },
    respond: (name: string, text: string | undefined = name) =>
      callbacks.get(name)?.({ chunks: [Buffer.from(text)], onSent: () => lines.push(`sent ${text}`) }),
    completeWithoutResponse: (name: string) => callbacks.get(name)?.(undefined),
    drainLog: () => {
      for (const callback of soon.splice(0)) callback();
      return lines.splice(0);
    },
  };
}

test('Produce requests overlap, and responses are sent in request order', () => {
  const t = createRecordingPipeline();
  t.receive('p1');
  t.receive('p2');
  assert.deepEqual(t.drainLog(), ['start p1', 'start p2']);
  t.respond('p2');
  assert.deepEqual(t.drainLog(), []);
  t.respond('p1');
  assert.deepEqual(t.drainLog(), ['send p1p2', 'free 4', 'free 4']);
});

test('responses from one commit are sent in one write without waiting for the next commit', () => {
  const t = createRecordingPipeline();
  for (const name of ['p1', 'p2', 'p3']) t.receive(name);
  t.drainLog();
  t.respond('p1');
  t.respond('p2');
  assert.deepEqual(t.drainLog(), ['send p1p2', 'free 4', 'free 4']);
});

test('a non-Produce request waits for earlier requests and blocks later ones', () => {
  const t = createRecordingPipeline();
  for (const name of ['p1', 'm2', 'p3']) t.receive(name);
  assert.deepEqual(t.drainLog(), ['start p1']);
  t.respond('p1');
  assert.deepEqual(t.drainLog(), ['send p1', 'free 4', 'start m2']);
  t.respond('m2');
  assert.deepEqual(t.drainLog(), ['send m2', 'free 4', 'start p3']);
});

test('a request without a response keeps its position and sends nothing', () => {
  const t = createRecordingPipeline();
  t.receive('p1');
  t.receive('p2');
  t.respond('p2');
  t.completeWithoutResponse('p1');
  assert.deepEqual(t.drainLog(), ['start p1', 'start p2', 'send p2', 'free 4', 'free 4']);
});

test('a second response to the same request is ignored', () => {
  const t = createRecordingPipeline();
  t.receive('m1');
  t.respond('m1');
  t.respond('m1');
  assert.deepEqual(t.drainLog(), ['start m1', 'send m1', 'free 4']);
});

test('starts nothing while paused, and drops queued requests and late responses once closed', () => {
  const t = createRecordingPipeline();
  t.pipeline.setPaused(true);
  t.receive('m1');
  assert.deepEqual(t.drainLog(), []);
  t.pipeline.setPaused(false);
  t.receive('m2');
  assert.deepEqual(t.drainLog(), ['start m1']);
  t.pipeline.close();
  assert.deepEqual(t.drainLog(), ['free 4']);
  t.respond('m1');
  assert.deepEqual(t.drainLog(), ['sent m1', 'free 4']);
});

test('a request other than Produce starts without yielding only if it arrives alone', async () => {
  const resumes: (() => void)[] = [];
  const t = createRecordingPipeline(() => new Promise((resolve) => resumes.push(resolve)));
  t.pipeline.onData(4 * FRAME_BYTES);
  for (const name of ['m1', 'm2', 'm3', 'p4']) t.receive(name);
  assert.deepEqual(t.drainLog(), []);
  for (const name of ['m1', 'm2', 'm3']) {
    resumes.shift()?.();
    await Promise.resolve();
    assert.deepEqual(t.drainLog(), [`start ${name}`]);
    t.respond(name);
    t.drainLog();
  }
  assert.equal(resumes.length, 0);
  t.respond('p4');
  t.pipeline.onData(FRAME_BYTES);
  t.drainLog();
  t.receive('m5');
  assert.deepEqual(t.drainLog(), ['start m5']);
});

test('a burst of Produce requests yields after 32, and keeps its order', async () => {
  const { promise, resolve } = Promise.withResolvers<void>();
  const t = createRecordingPipeline(() => promise);
  const names = Array.from({ length: 40 }, (_, index) => `p${index}`);
  const starts = names.map((name) => `start ${name}`);
  t.pipeline.onData(names.length * FRAME_BYTES);
  for (const name of names) t.receive(name);
  assert.deepEqual(t.drainLog(), starts.slice(0, 32));
  resolve();
  await promise;
  assert.deepEqual(t.drainLog(), starts.slice(32));
});

test('a frame received after close is released immediately', () => {
  const t = createRecordingPipeline();
  t.pipeline.close();
  t.receive('m1');
  assert.deepEqual([t.drainLog(), t.pipeline.depth], [['free 4'], 0]);
});
