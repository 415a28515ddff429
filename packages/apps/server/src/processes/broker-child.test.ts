import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listInheritedFlags, splitLog } from './broker-child.ts';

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

test("passes on neither the debugger's flags nor the code of an embedding program", () => {
  const kept = ['--import', './tracing.js', '--max-old-space-size=512'];
  for (const own of [
    ['--input-type', 'module', '-e', 'await startServer({ processes: 2 })'],
    ['--eval=start()'],
    ['-p', 'start()'],
    ['--inspect', '--inspect-port', '9230'],
    ['--test', '--test-isolation=none'],
  ])
    assert.deepEqual(listInheritedFlags([...kept, ...own, ...kept]), [...kept, ...kept]);
});
