import assert from 'node:assert/strict';
import { test } from 'node:test';
import { COMMANDS } from '../commands.ts';
import { getCompletions } from './completions.ts';

const words = async (...typed: string[]): Promise<string[]> =>
  (await getCompletions(COMMANDS, typed)).map(({ word }) => word);

test('completes commands, options and option values', async () => {
  assert.deepEqual(await words('to'), ['topics', 'tokens']);
  assert.deepEqual(await words('topics', 'de'), ['describe', 'delete', 'delete-records']);
  assert.deepEqual(await words('consume', 't', '--fo'), ['--format']);
  assert.deepEqual(await words('topics', 'list', '-o', ''), ['table', 'json', 'yaml']);
  assert.deepEqual(await words('configs', 'get', 'to'), ['topic']);
  assert.deepEqual(await words('completion', ''), ['bash', 'zsh', 'fish']);
});

test('completes a value after "=", as one word and as split by bash', async () => {
  assert.deepEqual(await words('topics', 'list', '--output=j'), ['--output=json']);
  assert.deepEqual(await words('topics', 'list', '--output', '=', 'j'), ['json']);
  assert.deepEqual(await words('topics', 'list', '--output', '='), ['table', 'json', 'yaml']);
});

test('completes position keywords for --from and --to', async () => {
  assert.deepEqual(await words('consume', 'orders', '--from', 'l'), ['latest']);
  assert.deepEqual(await words('groups', 'seek', 'g', '--to', 's'), ['shift:-']);
  assert.deepEqual(await words('topics', 'reassign', 'orders', '--to', ''), []);
});

test('completes command names after "help"', async () => {
  assert.deepEqual(await words('help', 'topics', 'de'), ['describe', 'delete', 'delete-records']);
});
