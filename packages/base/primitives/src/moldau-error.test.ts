import assert from 'node:assert/strict';
import { it } from 'node:test';
import { MoldauError } from './moldau-error.ts';

void it('recognizes the errors of another copy of the class, but keeps subclasses apart', async () => {
  const specifier = './moldau-error.ts?copy';
  const copy = (await import(specifier)) as { MoldauError: typeof MoldauError };
  class Subclass extends MoldauError {}
  assert.notEqual(copy.MoldauError, MoldauError);
  assert.ok(new copy.MoldauError('CODE') instanceof MoldauError);
  assert.ok(new Subclass('CODE') instanceof Subclass);
  for (const value of [new Error('other'), null, 'text']) assert.ok(!(value instanceof MoldauError));
  assert.ok(!(new MoldauError('CODE') instanceof Subclass));
});
