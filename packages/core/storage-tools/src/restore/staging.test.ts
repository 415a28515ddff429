import assert from 'node:assert/strict';
import { test } from 'node:test';
import { readFileIfExists, replaceFileAtomically } from '@moldau/runtime';
import { SimulatedDisk } from '@moldau/runtime/simulated';
import { Staging } from './staging.ts';

const MANIFEST = { backupId: 'backup', cycle: 1, ownerEpoch: 0, sequence: 5 };
const COPY = { key: 'id-0', since: 0, startOffset: 0, endOffset: 10 };

interface Changes {
  readonly manifest?: Partial<typeof MANIFEST>;
  readonly copy?: Partial<typeof COPY>;
  readonly topicId?: string;
}

const createPoint = ({ manifest, copy, topicId = 'id' }: Changes = {}) =>
  ({
    manifest: { ...MANIFEST, ...manifest },
    image: { topicNamesById: new Map([[topicId, 'clicks']]) },
    copies: new Map([[COPY.key, { ...COPY, ...copy }]]),
    metadata: { secrets: {} },
  }) as unknown as Parameters<Staging['prepare']>[0];

/** Returns the state of a restore that has begun to import its logs. */
async function beginRestore() {
  const disk = new SimulatedDisk();
  const staging = new Staging(disk, '/data');
  await staging.prepare(createPoint());
  await disk.makeDirectory(`${staging.path}/logs`);
  return { disk, staging };
}

const LATER = { sequence: 6 };
const POINTS: Record<string, [changes: Changes, isResumed: boolean]> = {
  'a later point': [{ manifest: LATER }, true],
  'the same sequence of another backup': [{ manifest: { backupId: 'other' } }, false],
  'the same sequence of another cycle': [{ manifest: { cycle: 2 } }, false],
  'a later point in which a topic was recreated': [{ manifest: LATER, topicId: 'other' }, false],
  'a later point in which a partition was copied again': [{ manifest: LATER, copy: { since: 6 } }, false],
};

for (const [point, [changes, isResumed]] of Object.entries(POINTS))
  test(`${isResumed ? 'keeps' : 'discards'} the logs of an interrupted restore for ${point}`, async () => {
    const { disk, staging } = await beginRestore();
    assert.equal(await staging.prepare(createPoint(changes)), isResumed);
    assert.equal(await disk.exists(`${staging.path}/logs`), isResumed);
  });

test('discards logs that can have records of the new history for a later point, even after a retry', async () => {
  const { staging } = await beginRestore();
  await staging.markImported(createPoint());
  assert.equal(await staging.prepare(createPoint()), true);
  assert.equal(await staging.prepare(createPoint({ manifest: LATER })), false);
});

test("restores a missing secret file, and leaves the operator's own file alone", async () => {
  const { disk, staging } = await beginRestore();
  for (const name of ['metadata', 'moldau.json', 'clock.json', 'owner.json'])
    await replaceFileAtomically(disk, `${staging.path}/${name}`, new Uint8Array(0));
  await disk.makeDirectory('/data/security');
  await replaceFileAtomically(disk, '/data/security/own.pem', Buffer.from('own'));
  await staging.commit({ 'security/own.pem': btoa('stored'), 'security/ca.pem': btoa('stored') });
  const read = async (name: string) =>
    Buffer.from((await readFileIfExists(disk, `/data/security/${name}`))!).toString();
  assert.deepEqual([await read('own.pem'), await read('ca.pem')], ['own', 'stored']);
});
