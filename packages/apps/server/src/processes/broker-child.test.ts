import assert from 'node:assert/strict';
import { test } from 'node:test';
import { splitLog } from './broker-child.ts';

test('passes on whole log lines, and keeps other output apart from them', () => {
  const [lines, output]: [string[], string[]] = [[], []];
  const read = splitLog(
    (line) => lines.push(line),
    (text) => output.push(text),
  );
  read('{"level":"info","a":1}\n{"level":"in');
  read('fo","a":2}\nError: failed\n    at f\n{"level":"cut');
  read('', true);
  assert.deepEqual(lines, ['{"level":"info","a":1}\n', '{"level":"info","a":2}\n']);
  assert.deepEqual(output, ['Error: failed\n    at f', '{"level":"cut']);
});
