import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { TOPIC_ID } from '../../test-support/storage/log-fixture.ts';
import { emptyImage } from '../metadata-image/apply-change.ts';
import { decodeMetadata, encodeMetadata, type SecretFiles } from './stored-metadata.ts';

const random = new SeededRandom(1);

/** Stores the secret files with the key `key`, and reads them with `secret`. */
async function restoreSecrets(secrets: SecretFiles, secret: string | undefined): Promise<SecretFiles> {
  const image = { ...emptyImage(), clusterId: TOPIC_ID };
  const scheduler = new CooperativeScheduler(new SimulatedClock());
  const content = await encodeMetadata({ image, secrets }, { secret: 'key', random }, scheduler);
  return decodeMetadata(content, 'metadata', { secret, random }).secrets;
}

test('ignores the secret files of a backup without a key, because anyone can have planted them', async () => {
  const secrets = { 'security/ca.pem': 'AA==' };
  assert.deepEqual(await restoreSecrets(secrets, 'key'), secrets);
  assert.deepEqual(await restoreSecrets(secrets, undefined), {});
});

test('rejects a secret file outside the security directory', async () => {
  for (const path of ['../secrets.key', 'security/../../x', 'security/..', 'moldau.json'])
    await assert.rejects(restoreSecrets({ [path]: 'AA==' }, 'key'), /has an invalid file name/);
});
