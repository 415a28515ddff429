// Tier: ci, because it needs PostgreSQL.
// Three processes change the metadata concurrently while their connections are reset, lose responses or hang.
// All must end up with the same history, and every reported outcome must be true.
import assert from 'node:assert/strict';
import { after, it } from 'node:test';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { SeededRandom } from '@moldau/runtime/simulated';
import { TcpProxy } from '@moldau/runtime/test-support';
import { migrate } from '../../storage/postgres/migrate.ts';
import { openPostgres } from '../../storage/postgres/postgres-database.ts';
import { silentLogger } from '../../instrumentation/logger.ts';
import { createTopicOnce } from '../../../test-support/metadata-store-contract.ts';
import { testDatabase } from '../../../test-support/test-database.ts';
import { MetadataError } from '../metadata-store.ts';
import { openPostgresMetadataStore, type PostgresMetadataStore } from './postgres-metadata-store.ts';

const SEED = Number(process.env['METADATA_SEED'] ?? Date.now() % 100_000);
const ROUNDS = Number(process.env['METADATA_ROUNDS'] ?? 30);

const postgres = await testDatabase('faults');
const opened: { close(): Promise<void> }[] = [];
after(async () => {
  for (const each of opened.reverse()) await each.close();
  await postgres.drop();
});

interface Member {
  readonly proxy: TcpProxy;
  readonly store: PostgresMetadataStore;
}

async function createMember(): Promise<Member> {
  const clock = new NodeClock();
  const proxy = await TcpProxy.start(postgres);
  const url = postgres.url.replace(String(postgres.port), String(proxy.port));
  const database = await openPostgres({ url, clock, statementMs: 1000 });
  await migrate(database);
  const onFatal = (error: Error): void => assert.fail(error);
  const common = { database, clock, random: new NodeRandom(), logger: silentLogger(), onFatal };
  // The threshold is so low that a disconnected process misses changes and must catch up from a snapshot.
  const store = await openPostgresMetadataStore({
    ...common,
    snapshotAfterBytes: 2000,
    retryTimeoutMs: 60_000,
  });
  opened.push(proxy, database, store);
  return { proxy, store };
}

function heal(members: readonly Member[]): void {
  for (const { proxy } of members) {
    proxy.resumeResponses();
    proxy.open();
    proxy.disconnectAfter = () => false;
  }
}

/** Clears the previous fault and injects a random one into another member's connection. */
function injectFault(members: readonly Member[], self: Member, random: SeededRandom): void {
  heal(members);
  const others = members.filter((each) => each !== self);
  const { proxy } = others[random.integer(others.length)] as Member;
  const faults = [
    () => proxy.disconnectAll(),
    () => proxy.pauseResponses(),
    () => proxy.block(),
    () => {
      proxy.disconnectAfter = (bytes) => bytes.includes('producer-ids-allocated');
    },
    () => undefined,
  ];
  faults[random.integer(faults.length)]?.();
}

/** Returns undefined if the outcome is unknown, because only a snapshot of the later history remains. */
function tolerateUnknownOutcome<Response>(propose: () => Promise<Response>): Promise<Response | undefined> {
  return propose().catch((error: unknown) => {
    if (error instanceof MetadataError && error.message.includes('outcome is unknown')) return undefined;
    throw error;
  });
}

it(
  `all processes agree on one history under connection faults (METADATA_SEED=${SEED})`,
  { skip: postgres.missing },
  async () => {
    const random = new SeededRandom(SEED);
    const members = [await createMember(), await createMember(), await createMember()];
    const blocks: number[] = [];
    const work = members.map(async (self, index) => {
      const { store } = self;
      for (let round = 0; round < ROUNDS; round++) {
        const block = await tolerateUnknownOutcome(() =>
          store.propose(({ nextProducerId }) => ({
            changes: [{ kind: 'producer-ids-allocated', next: nextProducerId + 1 }],
            response: nextProducerId,
          })),
        );
        if (block !== undefined) blocks.push(block);
        injectFault(members, self, random);
        const create = (): Promise<string> => createTopicOnce(store, `t${index}-${round}`);
        const response = await tolerateUnknownOutcome(create);
        if (response !== undefined) assert.equal(response, 'created');
        else while ((await tolerateUnknownOutcome(create)) === undefined);
      }
      heal(members);
    });
    await Promise.all(work);
    const images = [];
    for (const { store } of members) {
      await store.propose(() => ({ changes: [], response: undefined }));
      images.push(store.image);
    }
    assert.equal(new Set(blocks).size, blocks.length);
    assert.ok(blocks.length > ROUNDS, `${blocks.length} of ${members.length * ROUNDS}`);
    assert.equal(images[0]?.topics.size, members.length * ROUNDS);
    for (const image of images) assert.deepEqual(image, images[0]);
  },
);
