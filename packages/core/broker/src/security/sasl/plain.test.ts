import assert from 'node:assert/strict';
import { pbkdf2Sync } from 'node:crypto';
import { test } from 'node:test';
import { SeededRandom } from '@moldau/runtime/simulated';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import { ScramMechanism } from '../../metadata-image/credentials.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { saltedPassword, type Salting, toScramCredential } from '../scram-credentials.ts';
import { createStaticPasswordCheck, StoredPasswordVerifier } from './plain.ts';

/** Uses one iteration, because the hashing cost is not under test. */
function withPassword(image: MetadataImage, name: string, password: string): MetadataImage {
  const [salt, iterations] = [Buffer.from('salt'), 1];
  const saltedPassword = pbkdf2Sync(password, salt, iterations, 32, 'sha256');
  const credential = { name, mechanism: ScramMechanism.SCRAM_SHA_256, iterations, salt, saltedPassword };
  const added = [toScramCredential(credential)];
  return applyChanges(image, [{ kind: 'scram-credentials-changed', added, removed: [] }]);
}

function createVerifier(image: () => MetadataImage) {
  const hashed: string[] = [];
  const salt = (password: string, salting: Salting): Promise<Buffer> => {
    hashed.push(password);
    return saltedPassword(password, salting, true);
  };
  const verifier = new StoredPasswordVerifier(image, salt, new SeededRandom(1));
  return {
    /** The passwords that were hashed. */
    hashed,
    check: (user: string, password: string, address = '192.0.2.1') => verifier.check(user, password, address),
  };
}

test('a cached password does not wait for pending guesses', async () => {
  const image = withPassword(emptyImage(), 'ada', 'pencil');
  const { check } = createVerifier(() => image);
  assert.equal(await check('ada', 'pencil'), true);
  const completed: string[] = [];
  const attempt = async (name: string, password: string): Promise<void> => {
    const matches = await check(name, password);
    completed.push(`${name} ${password}: ${matches}`);
  };
  await Promise.all([attempt('ada', 'pen'), attempt('eve', 'pencil'), attempt('ada', 'pencil')]);
  assert.deepEqual(completed, ['ada pencil: true', 'ada pen: false', 'eve pencil: false']);
});

test('a flood of guesses from one address does not delay other addresses', async () => {
  const { check, hashed } = createVerifier(() => withPassword(emptyImage(), 'ada', 'pencil'));
  const guesses = Array.from({ length: 1010 }, (_, index) => check('ada', `${index}`, '198.51.100.66'));
  assert.equal(await check('ada', 'pencil'), true);
  assert.deepEqual(hashed.slice(0, 3), ['0', '1', 'pencil']);
  assert.deepEqual(new Set(await Promise.all(guesses)), new Set([false]));
  // One guess ran, a thousand waited, and nine were rejected immediately.
  assert.equal(hashed.length, 1002);
});

test('concurrent attempts with the same password are hashed once', async () => {
  const image = withPassword(emptyImage(), 'ada', 'pencil');
  const { check, hashed } = createVerifier(() => image);
  const attempts = Array.from({ length: 50 }, () => check('ada', 'pencil'));
  assert.deepEqual(new Set(await Promise.all(attempts)), new Set([true]));
  assert.deepEqual(hashed, ['pencil']);
});

test('a password change takes effect immediately', async () => {
  let image = withPassword(emptyImage(), 'ada', 'pencil');
  const { check } = createVerifier(() => image);
  assert.equal(await check('ada', 'pencil'), true);
  image = withPassword(image, 'ada', 'crayon');
  assert.deepEqual([await check('ada', 'pencil'), await check('ada', 'crayon')], [false, true]);
});

test('static passwords reject wrong passwords, unknown users and empty passwords', () => {
  const check = createStaticPasswordCheck(new Map([['ada', 'pencil']]));
  assert.equal(check('ada', 'pencil'), true);
  for (const [user, password] of [
    ['ada', 'pen'],
    ['eve', 'pencil'],
    ['eve', ''],
  ] as const)
    assert.equal(check(user, password), false, `${user} ${password}`);
});

test("hashes an unknown user's password with the iteration count of a real user", async () => {
  const image = withPassword(emptyImage(), 'ada', 'pencil');
  const iterations: number[] = [];
  const salt = (password: string, salting: Salting): Promise<Buffer> => {
    iterations.push(salting.iterations);
    return saltedPassword(password, salting, true);
  };
  const verifier = new StoredPasswordVerifier(() => image, salt, new SeededRandom(1));
  assert.equal(await verifier.check('eve', 'pencil', '192.0.2.1'), false);
  assert.deepEqual(iterations, [1]);
});
