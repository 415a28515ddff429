import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RequestPipeline, type Answered } from './request-pipeline.ts';

/** Creates a pipeline that records its effects. The test completes requests manually. */
function transcript(pause: () => Promise<void> | undefined = () => undefined) {
  const lines: string[] = [];
  const answers = new Map<string, (answered: Answered | undefined) => void>();
  const soon: (() => void)[] = [];
  const pipeline = new RequestPipeline({
    pause,
    soon: (callback) => soon.push(callback),
    start({ frame }, answer) {
      const name = frame.toString('latin1', 2);
      lines.push(`start ${name}`);
      answers.set(name, answer);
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
    answer: (name: string, text: string | undefined = name) =>
      answers.get(name)?.({ chunks: [Buffer.from(text)], sent: () => lines.push(`sent ${text}`) }),
    silent: (name: string) => answers.get(name)?.(undefined),
    take: () => {
      for (const callback of soon.splice(0)) callback();
      return lines.splice(0);
    },
  };
}

test('Produce requests overlap, and responses are sent in request order', () => {
  const t = transcript();
  t.receive('p1');
  t.receive('p2');
  assert.deepEqual(t.take(), ['start p1', 'start p2']);
  t.answer('p2');
  assert.deepEqual(t.take(), []);
  t.answer('p1');
  assert.deepEqual(t.take(), ['send p1p2', 'free 4', 'free 4']);
});

test('responses from one commit are sent in one write without waiting for the next commit', () => {
  const t = transcript();
  for (const name of ['p1', 'p2', 'p3']) t.receive(name);
  t.take();
  t.answer('p1');
  t.answer('p2');
  assert.deepEqual(t.take(), ['send p1p2', 'free 4', 'free 4']);
});

test('a non-Produce request waits for earlier requests and blocks later ones', () => {
  const t = transcript();
  for (const name of ['p1', 'm2', 'p3']) t.receive(name);
  assert.deepEqual(t.take(), ['start p1']);
  t.answer('p1');
  assert.deepEqual(t.take(), ['send p1', 'free 4', 'start m2']);
  t.answer('m2');
  assert.deepEqual(t.take(), ['send m2', 'free 4', 'start p3']);
});

test('a request without a response keeps its position and sends nothing', () => {
  const t = transcript();
  t.receive('p1');
  t.receive('p2');
  t.answer('p2');
  t.silent('p1');
  assert.deepEqual(t.take(), ['start p1', 'start p2', 'send p2', 'free 4', 'free 4']);
});

test('a second response to the same request is ignored', () => {
  const t = transcript();
  t.receive('m1');
  t.answer('m1');
  t.answer('m1');
  assert.deepEqual(t.take(), ['start m1', 'send m1', 'free 4']);
});

test('starts nothing while paused, and drops queued requests and late responses once closed', () => {
  const t = transcript();
  t.pipeline.hold(true);
  t.receive('m1');
  assert.deepEqual(t.take(), []);
  t.pipeline.hold(false);
  t.receive('m2');
  assert.deepEqual(t.take(), ['start m1']);
  t.pipeline.close();
  assert.deepEqual(t.take(), ['free 4']);
  t.answer('m1');
  assert.deepEqual(t.take(), ['sent m1', 'free 4']);
});

test('in a burst, only the first request and Produce requests start without yielding', async () => {
  const turns: (() => void)[] = [];
  const t = transcript(() => new Promise((resolve) => turns.push(resolve)));
  t.pipeline.begin();
  for (const name of ['m1', 'm2', 'm3', 'p4']) t.receive(name);
  assert.deepEqual(t.take(), ['start m1']);
  t.answer('m1');
  assert.deepEqual(t.take(), ['send m1', 'free 4']);
  for (const name of ['m2', 'm3']) {
    turns.shift()?.();
    await Promise.resolve();
    assert.deepEqual(t.take(), [`start ${name}`]);
    t.answer(name);
    t.take();
  }
  assert.equal(turns.length, 0);
  t.answer('p4');
  t.pipeline.begin();
  t.take();
  t.receive('m5');
  assert.deepEqual(t.take(), ['start m5']);
});

test('a frame received after close is released immediately', () => {
  const t = transcript();
  t.pipeline.close();
  t.receive('m1');
  assert.deepEqual([t.take(), t.pipeline.depth], [['free 4'], 0]);
});
