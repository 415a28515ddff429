import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupDescription } from '@moldau/client/admin';
import { startTestConsole, type TestConsole } from '../../../test-support/test-console.ts';
import type { ListPage } from '../list.ts';
import type { Group, GroupMember, GroupPosition, ResetStep } from './group-contract.ts';
import { listMembers } from './group-endpoints.ts';

const NAME = 'team/billing 100%2F';
const PATH = `/groups/${encodeURIComponent(NAME)}`;

/** Starts a console whose group has processed three of the five records in partition 0 of "orders". */
async function startWithGroup(): Promise<TestConsole> {
  const api = await startTestConsole({ topics: { orders: { partitions: 11 } } });
  const producer = api.kafka.producer();
  const now = Date.now();
  for (let i = 0; i < 5; i++)
    await producer.send('orders', { partition: 0, value: 'order', timestamp: now + i });
  await api.kafka.admin.groups.alterOffsets(NAME, [{ topic: 'orders', partition: 0, offset: 3 }]);
  return api;
}

test('describes a group whose name needs escaping, with partitions in numeric order', async () => {
  await using api = await startWithGroup();
  const { body: group } = await api.request<Group>('GET', PATH);
  assert.deepEqual([group.name, group.state, group.lag], [NAME, 'Empty', 2]);
  const { items } = (await api.request<ListPage<GroupPosition>>('GET', `${PATH}/offsets`)).body;
  assert.deepEqual(
    items.map(({ partition }) => partition),
    [...Array(11).keys()],
  );
  assert.deepEqual(items[0], {
    topic: 'orders',
    partition: 0,
    offset: 3,
    endOffset: 5,
    lag: 2,
    deletedRecords: 0,
    clientIds: [],
  });
  assert.equal((await api.request<ListPage<Group>>('GET', '/groups?type=share')).body.total, 0);
  assert.equal((await api.request('GET', '/groups/missing')).status, 404);
});

test('previews a reset without committing it, and then commits the previewed offsets', async () => {
  await using api = await startWithGroup();
  const committed = async () => (await api.kafka.admin.groups.committed(NAME))[0]!.offset;
  const preview = async (query: string) =>
    (await api.request<ResetStep[]>('GET', `${PATH}/offsets/preview?${query}`)).body[0]!.to;
  const queries = ['to=earliest', 'to=latest', 'to=offset&value=1', 'to=time&value=0'];
  assert.deepEqual(await Promise.all(queries.map(preview)), [0, 5, 1, 0]);
  assert.equal((await api.request('GET', `${PATH}/offsets/preview?to=offset`)).status, 400);
  assert.equal(await committed(), 3);
  await api.request('PUT', `${PATH}/offsets`, { offsets: [{ topic: 'orders', partition: 0, offset: 1 }] });
  assert.equal(await committed(), 1);
});

test('lists members, and rejects a reset or a deletion while there are any', async () => {
  await using api = await startWithGroup();
  await api.kafka
    .consumer({ group: NAME, topics: ['orders'] })
    .records()
    .next();
  const { items } = (await api.request<ListPage<GroupMember>>('GET', `${PATH}/members`)).body;
  assert.deepEqual(
    items.map(({ assignment }) => assignment),
    [[{ topic: 'orders', partitions: [...Array(11).keys()] }]],
  );
  const reset = await api.request('PUT', `${PATH}/offsets`, {
    offsets: [{ topic: 'orders', partition: 0, offset: 0 }],
  });
  assert.deepEqual([reset.status, (await api.request('DELETE', PATH)).status], [409, 409]);
});

test('reports the same lag for a group and its partitions after unread records were deleted', async () => {
  await using api = await startWithGroup();
  await api.request('POST', '/topics/orders/delete-records', { partition: 0, before: 4 });
  const { body: group } = await api.request<Group>('GET', PATH);
  const [first] = (await api.request<ListPage<GroupPosition>>('GET', `${PATH}/offsets`)).body.items;
  assert.deepEqual([group.lag, first!.lag, first!.deletedRecords], [2, 2, 1]);
});

test('shows the task of a streams group as the partitions that it reads', () => {
  const members = [{ assignment: [{ topic: '0', partition: 3 }] }] as unknown as GroupDescription['members'];
  assert.deepEqual(listMembers({ members, subtopologies: { 0: ['orders', 'users'] } })[0]!.assignment, [
    { topic: 'orders', partition: 3 },
    { topic: 'users', partition: 3 },
  ]);
});
