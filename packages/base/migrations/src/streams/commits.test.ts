import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  addNewestTime,
  chooseCommit,
  convertCommit,
  findMismatchedStore,
  moveToCopy,
  parseCommit,
} from './commits.ts';

const TOPIC = 'shop.by-page-repartition';
/** From 51f6fa967, with a shorter position. */
const METADATA =
  '{"topicId":"FCqE2EdXEmz-RpOUmDP0UQ","leaderEpoch":0,"position":"21/FCqE2EdXEmz-RpOUmDP0UQ/0.3.0.12vfmxv.gjdk0w",' +
  '"stores":{"per-page":5},"checksums":{"per-page":1477396167},"fed":["per-page","totals"],"progress":{"time":1000034999,' +
  '"highest":1000057000,"times":"1000034999","holds":{"shop.totals-repartition":[1000030000,1000030000]},"due":1000040000,' +
  '"cursor":{"order":1000034000,"offset":20,"end":21},"report":{"watermark":1000034999,"heldBy":"clicks-1"}}}';
const COMMIT = parseCommit(METADATA, 10)!;
const STATE = { version: 5, checksum: 1_477_396_167, newChecksum: 7, inputs: [TOPIC], hasNewKeys: true };

it('moves the commit of a repartition topic to its copy', () => {
  const missed = [
    ['with-gap', 10],
    ['without-gap', 21],
  ] as const;
  const moved = moveToCopy({ ...COMMIT, missed }, 'new-id', 3);
  const converted = convertCommit(moved, new Map([['per-page', STATE]]), (topic) => `_streams.${topic}`);
  assert.deepEqual(JSON.parse(JSON.stringify(converted)), {
    offset: 3,
    topicId: 'new-id',
    stores: { 'per-page': 5 },
    checksums: { 'per-page': 7 },
    fed: ['per-page', 'totals'],
    missed: [
      ['with-gap', 2],
      ['without-gap', 3],
    ],
    progress: {
      time: 1_000_034_999,
      highest: 1_000_057_000,
      times: '1000034999',
      holds: { '_streams.shop.totals-repartition': [1_000_030_000, 1_000_030_000] },
      due: 1_000_040_000,
      cursor: { order: 1_000_034_000, offset: 2, end: 3 },
    },
  });
});

it('lets quiet partitions follow the highest timestamp, but not beyond the wall clock', () => {
  assert.deepEqual(addNewestTime(COMMIT, 2e9).progress!.newest, [1_000_057_000, -1]);
  assert.deepEqual(addNewestTime(COMMIT, 1e9).progress!.newest, [1e9, -1]);
});

it("prefers the copy, unless the group's commit is complete and later", () => {
  const choose = (offset: number, metadata: string) =>
    chooseCommit({ topic: TOPIC, partition: 0, offset, metadata }, COMMIT)!.offset;
  const partial = '{"isPartial":true,"stores":{}}';
  assert.deepEqual(
    [choose(11, METADATA), choose(9, METADATA), choose(11, partial), choose(11, '')],
    [11, 10, 10, 10],
  );
});

it('finds a store that ends at another commit, unless it has continued without the input', () => {
  const find = (changes: object) =>
    findMismatchedStore(TOPIC, COMMIT, new Map([['per-page', { ...STATE, ...changes }]]));
  for (const changes of [{ version: 4 }, { version: 6 }, { checksum: 1 }])
    assert.equal(find(changes), 'per-page');
  for (const changes of [{}, { version: 6, inputs: ['clicks'] }]) assert.equal(find(changes), undefined);
});
