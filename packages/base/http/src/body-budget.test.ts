import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BodyBudget } from './body-budget.ts';

const MIB = 2 ** 20;

function setUp() {
  const budget = new BodyBudget({ budgetBytes: 8 * MIB, perByte: 2, perValue: 100 });
  return (owner: string, text: string, handling = Promise.resolve(), chunks = [Buffer.from(text)]) =>
    budget.run({ owner, chunks, declaredBytes: 0, maxBytes: MIB }, () => handling);
}

test('rejects a body with too many JSON values, but does not count the contents of strings', async () => {
  const run = setUp();
  const objects = '{},'.repeat(30_000);
  await assert.rejects(run('a', `[${objects}{}]`), { status: 413, message: /limit is 4 MiB/ });
  await assert.rejects(run('a', `["\\\\",${objects}{}]`), { status: 413 });
  await assert.rejects(run('a', '['.repeat(60_000)), { status: 413 });
  await run('a', `["\\"${objects}"]`);
  const splitEscape = ['["\\', `"",${objects}{}]`].map((text) => Buffer.from(text));
  await assert.rejects(run('a', '', undefined, splitEscape), { status: 413 });
});

test('charges each chunk of a body that arrives byte by byte', async () => {
  const chunks = Array.from({ length: 20_000 }, () => Buffer.from(' '));
  await assert.rejects(setUp()('a', '', undefined, chunks), { status: 413 });
});

test('leaves room for other owners and for small bodies, and frees a body after it was handled', async () => {
  const run = setUp();
  const { promise, resolve } = Promise.withResolvers<void>();
  const large = ' '.repeat(MIB - 1000);
  const held: Promise<void>[] = [];
  for (const owner of ['a', 'a', 'b']) {
    held.push(run(owner, large, promise));
    await new Promise(setImmediate);
  }
  await assert.rejects(run('a', large), { status: 429 });
  await run('a', '{}');
  await run('c', large.slice(MIB / 2));
  resolve();
  await Promise.all(held);
  await run('a', large);
});
