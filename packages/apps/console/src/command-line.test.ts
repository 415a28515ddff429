import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { moldauCommand, operands } from './command-line.ts';

test('a shell passes on a hostile name unchanged, and a terminal sees no control character', (t) => {
  const names = ['*', '', "a'; echo b", '$(echo a)', "\x1b[201~\x03echo 'a'\\\n1", '\x9b\x7f한글'];
  const command = moldauCommand(operands(names));
  assert.doesNotMatch(command, /\p{Cc}/u);
  const script = `moldau() { printf '%s\\0' "$@"; }; ${command}`;
  const { stdout, error } = spawnSync('bash', ['-c', script], { encoding: 'utf8' });
  if (error !== undefined) return t.skip('bash is not installed');
  assert.deepEqual(stdout.split('\0').slice(0, -1), names);
});

test('moves the operands behind -- only if one looks like an option', () => {
  const produce = (topic: string) => moldauCommand('produce', operands(topic), ['--format', 'json'], false);
  assert.equal(produce('orders'), 'moldau produce orders --format json');
  assert.equal(produce('-bevil.example'), 'moldau produce --format json -- -bevil.example');
});
