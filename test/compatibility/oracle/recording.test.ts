import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type TestContext } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Recording } from './recording.ts';

const LONG = 'x'.repeat(500);

function setUp(t: TestContext): { open: () => Recording; pinVersion: (version: string) => void } {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-recording-'));
  t.after(() => directory.remove());
  const [file, pom] = ['answers.txt', 'pom.xml'].map((name) => pathToFileURL(join(directory.path, name)));
  const pinVersion = (version: string): void => writeFileSync(pom!, `<version>${version}</version>`);
  pinVersion('1.0');
  const open = (): Recording =>
    new Recording({ file: file!, peer: 'Peer', pin: [pom!, /<version>(.+?)</], command: 'suite --record' });
  return { open, pinVersion };
}

test('returns the answer to each input, also if only the ends of two inputs differ', (t) => {
  const { open } = setUp(t);
  const entries = [
    [`${LONG}a`, 'two\nlines '],
    [`${LONG}b`, ''],
    ['an input\n== with lines', '\n'],
  ] as const;
  open().write(entries);
  for (const [input, answer] of entries) assert.equal(open().answer(input), answer);
});

test('replays the answers that a comparison has asked for', async (t) => {
  const { open } = setUp(t);
  await open().record(
    async (inputs) => inputs.map((input) => input.toUpperCase()),
    async (ask) => ask((await ask(['a', 'b'])).map((answer) => `${answer}c`)),
  );
  assert.deepEqual(await open().replay(['Bc', 'a']), ['BC', 'A']);
});

test('names the command to record again if an input has no answer', (t) => {
  const { open } = setUp(t);
  open().write([[`${LONG}a`, 'yes']]);
  assert.throws(() => open().answer(`${LONG}b`), /No answer is recorded .* Run `suite --record`/);
});

test('names the command to record again if another version is pinned', (t) => {
  const { open, pinVersion } = setUp(t);
  open().write([['a', 'yes']]);
  pinVersion('1.1');
  assert.throws(() => open().answer('a'), /of Peer 1\.0, but Peer 1\.1 is pinned\. Run `suite --record`/);
});

test('rejects answers that it could not return', (t) => {
  const recording = setUp(t).open();
  const answers = ['yes', 'no'].map((answer) => ['a', answer] as const);
  assert.throws(() => recording.write(answers), /has two answers/);
  assert.throws(() => recording.write([['a', 'yes\n== b\nno']]), /contains the separator/);
});
