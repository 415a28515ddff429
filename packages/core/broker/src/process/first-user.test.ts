import assert from 'node:assert/strict';
import { test } from 'node:test';
import { recordingLogger } from '../../test-support/recording-logger.ts';
import { applyChanges, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { validUntilMs } from '../security/revocation.ts';
import { findCredentials } from '../security/scram-credentials.ts';
import { ensureUser } from './first-user.ts';

function setUp() {
  const metadata = {
    image: emptyImage(),
    async propose(decide: (image: MetadataImage) => { changes: MetadataChange[]; response: unknown }) {
      const { changes, response } = decide(this.image);
      this.image = applyChanges(this.image, changes);
      return response;
    },
  };
  const ensure = (password: string, replace?: boolean | 'unless-overridden') =>
    ensureUser({ context: { metadata, logger: recordingLogger([]) } } as never, 'admin', password, replace);
  return { metadata, ensure };
}

test("a reset revokes the user's connections and tokens, but only if it changes the password", async () => {
  const { metadata, ensure } = setUp();
  const reset = (password: string) => ensure(password, true);
  assert.equal(await reset('leaked'), 'created');
  const token = { renewers: [], issuedMs: 0, expiresMs: 1000, maxMs: 1000 };
  const tokens = [
    { ...token, id: 'own', owner: 'admin', requester: 'admin' },
    { ...token, id: 'requested', owner: 'bob', requester: 'admin' },
    { ...token, id: 'unrelated', owner: 'bob', requester: 'bob' },
  ];
  await metadata.propose(() => ({
    changes: [{ kind: 'delegation-tokens-changed', added: tokens, removed: [] }],
    response: undefined,
  }));
  const credentials = [...findCredentials(metadata.image, 'admin'), ...tokens];
  const areValid = (): boolean[] => credentials.map((each) => validUntilMs(metadata.image, each) > 0);
  assert.equal(await reset('leaked'), 'exists');
  assert.deepEqual(areValid(), [true, true, true, true, true]);
  assert.equal(await reset('new'), 'reset');
  assert.deepEqual(areValid(), [false, false, false, false, true]);
});

test('of two processes that create the user at the same time, the second keeps the first password', async () => {
  const { ensure } = setUp();
  assert.deepEqual((await Promise.all([ensure('one'), ensure('two')])).sort(), ['created', 'exists']);
});

test('does not restore the configured password of a user that an administrator has changed', async () => {
  const { metadata, ensure } = setUp();
  await ensure('changed');
  metadata.image = applyChanges(metadata.image, [
    { kind: 'static-passwords-overridden', overrides: [['admin', 'changed']] },
  ]);
  assert.equal(await ensure('configured', 'unless-overridden'), 'exists');
});
