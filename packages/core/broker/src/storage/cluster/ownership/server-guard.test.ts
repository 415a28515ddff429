// Also tests judge-server.ts, through its effects on a simulated database.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import {
  type CopyKind,
  SimulatedDatabase,
} from '../../../../test-support/storage/cluster/simulated-database.ts';
import { TOPIC_ID } from '../../../../test-support/storage/log-fixture.ts';
import { DatabaseError } from '../../postgres/database.ts';
import { assessTakeover } from './claim-bucket.ts';
import { createRecord } from './judge-server.ts';
import type { OwnershipError } from './ownership-error.ts';
import type { OwnershipTables } from './ownership-tables.ts';
import { ServerGuard } from './server-guard.ts';

const LEASE_MS = 6000;

/**
 * A cluster of three processes. Each leads the partition with its index, and has acknowledged ten offsets.
 */
class Fixture {
  readonly scheduler = SimulatedScheduler.fromSeed(1);
  database = new SimulatedDatabase();
  /** How the primary fails the polls. A silent one takes a lease for that. */
  outage: 'refused' | 'silent' | undefined;
  readonly processes: Process[] = [];

  /** @param standbys the names of the standbys, of which those that begin with `s` are synchronous */
  static async start(standbys: string, isStorageReplicated = false): Promise<Fixture> {
    const fixture = new Fixture();
    const { database } = fixture;
    fixture.follow(standbys);
    for (const index of [0, 1, 2]) {
      database.sequencer.lead(TOPIC_ID, index, 0);
      database.sequencer.partitions[index]!.nextOffset = 10;
      database.sessionRows.set(`session ${index}`, 5);
      fixture.processes.push(await new Process(fixture, index, isStorageReplicated).start());
    }
    await fixture.scheduler.runFor(LEASE_MS);
    return fixture;
  }

  follow(standbys: string): void {
    const names = standbys.split(' ').filter(Boolean);
    const { synchronous = [], asynchronous = [] } = Object.groupBy(names, (name) =>
      name.startsWith('s') ? 'synchronous' : 'asynchronous',
    );
    this.database.standbys = { synchronous, asynchronous };
  }

  /** Replaces the server. All processes stop, until they are admitted to the new one. */
  async failOver(kind: CopyKind = 'promotion', outage: Fixture['outage'] = 'refused'): Promise<void> {
    this.outage = outage;
    await this.scheduler.runFor(2 * LEASE_MS);
    this.database = this.database.copy(kind);
  }

  async admit(...indexes: number[]): Promise<void> {
    for (const index of indexes) await this.processes[index]!.admit();
    await this.scheduler.runFor(LEASE_MS);
  }

  get doubts(): number[] {
    return [...this.database.doubts.keys()].sort((a, b) => a - b);
  }
}

class Process {
  readonly guard: ServerGuard;
  readonly #fixture: Fixture;
  readonly #index: number;
  #instance: string;
  endOffset = 10;
  renewals = 5;
  hasMetadata = true;
  sawClose = true;
  reopenings = 0;
  offline: number[] = [];
  readonly fatal: string[] = [];

  constructor(fixture: Fixture, index: number, isStorageReplicated = false, address = 'db:5432') {
    const { clock } = fixture.scheduler;
    this.#fixture = fixture;
    this.#index = index;
    this.#instance = fixture.database.server.instance;
    const tables = new Proxy({} as OwnershipTables, {
      get:
        (_, method: 'read') =>
        async (...values: []) => {
          const { database, outage } = fixture;
          const isNew = database.server.instance !== 'first';
          if (database.server.instance === this.#instance && (isNew || outage === undefined))
            return await database[method](...values);
          if (outage === 'silent') await sleep(clock, LEASE_MS);
          throw new DatabaseError('UNAVAILABLE', 'down');
        },
    });
    const onFatal = (reason: Error): number => this.fatal.push((reason as OwnershipError).code);
    this.guard = new ServerGuard({
      tables,
      databaseName: 'db',
      address,
      clock,
      leaseMs: LEASE_MS,
      isStorageReplicated,
      onFatal,
    });
  }

  /** @param lastSession the session that the data directory has recorded, if it is not new */
  async start(lastSession?: string): Promise<this> {
    await this.guard.start();
    if (lastSession !== undefined) await this.guard.confirmRenewal(lastSession);
    this.guard.watch({
      session: () => ({ id: `session ${this.#index}`, renewals: this.renewals }),
      acknowledged: () => [
        { topicId: TOPIC_ID, partition: this.#index, leaderEpoch: 0, endOffset: this.endOffset },
      ],
      reopenLogs: () => void (this.reopenings += 1),
      setDoubts: (doubts) => void (this.offline = doubts.map(({ partition }) => partition)),
    });
    return this;
  }

  async admit(tables = this.#fixture.database): Promise<void> {
    const hasMetadata = async (): Promise<boolean> => this.hasMetadata;
    await this.guard.admit({ tables, hasMetadata, leaveFormer: () => this.sawClose, rejectWaiting() {} });
    this.#instance = tables.server.instance;
  }
}

describe('a promoted standby', () => {
  const cases: [string, before: string, after: string, doubts: number[]][] = [
    ['the only standby, which was synchronous', 'sync', '', []],
    ['the synchronous standby, because the other one follows it', 'sync replica', 'replica', []],
    ['one of two, and the synchronous one follows it', 'sync replica', 'sync', [2]],
    ['one of two, and neither follows it', 'sync replica', '', [2]],
    ['one of two with the same name', 'sync replica replica', 'replica', [2]],
    ['one without a name, and a rebuilt one follows it', 'sync walreceiver', 'walreceiver', [2]],
    ['one of two, and both names follow it', 'sync replica', 'sync replica', [2]],
    ['asynchronous', 'replica', '', [2]],
    ['one of two asynchronous ones', 'replica other', 'other', [2]],
  ];
  for (const [name, before, after, doubts] of cases)
    it(`leaves [${doubts.join()}] of a dead broker in doubt if it was ${name}`, async () => {
      const fixture = await Fixture.start(before);
      await fixture.failOver();
      fixture.follow(after);
      await fixture.admit(0, 1);
      const [{ offline, reopenings }] = fixture.processes as [Process];
      assert.deepEqual([fixture.doubts, offline, reopenings], [doubts, doubts, doubts.length]);
    });

  it('is trusted if the provider replicates the storage, unless it may be a read replica', async () => {
    for (const [replicas, kind, doubts] of [
      ['', 'promotion', []],
      ['replica', 'snapshot', []],
      ['replica', 'promotion', [1, 2]],
    ] as const) {
      const fixture = await Fixture.start(replicas, true);
      assert.equal(fixture.processes[0]!.guard.lacksSynchronousStandby, false);
      await fixture.failOver(kind);
      await fixture.admit(0);
      assert.deepEqual(fixture.doubts, doubts);
    }
  });

  it('is trusted as soon as the asynchronous standby follows it', async () => {
    const fixture = await Fixture.start('sync replica');
    await fixture.failOver();
    await fixture.admit(0);
    assert.deepEqual(fixture.doubts, [1, 2]);
    fixture.follow('replica');
    await fixture.admit();
    assert.deepEqual([fixture.doubts, fixture.processes[0]!.offline], [[], []]);
  });

  it('is not trusted when a rebuilt machine follows it under the name that it had', async () => {
    const fixture = await Fixture.start('sync replica');
    await fixture.failOver();
    await fixture.admit(0, 1);
    for (const standbys of ['sync', 'replica']) {
      fixture.follow(standbys);
      await fixture.admit();
    }
    assert.deepEqual(fixture.doubts, [2]);
  });

  it('does not accept the word of a leader whose connections to the former server are open', async () => {
    const fixture = await Fixture.start('replica');
    fixture.processes[0]!.sawClose = false;
    await fixture.failOver();
    await fixture.admit(0, 1);
    assert.deepEqual(fixture.doubts, [0, 2]);
  });

  it('keeps only the partition offline that has lost records, if all brokers survive', async () => {
    const fixture = await Fixture.start('replica');
    Object.assign(fixture.processes[1]!, { endOffset: 12, renewals: 6 });
    await fixture.failOver();
    await fixture.admit(0, 1, 2);
    assert.deepEqual([fixture.doubts, fixture.database.sessionRows.get('session 1')], [[1], 6]);
    const { lost } = await assessTakeover(fixture.database, undefined);
    assert.partialDeepStrictEqual(lost, [{ partition: 1, fromOffset: 10, toOffset: 12 }]);
  });

  it('has all partitions in doubt after a silent primary, until every broker has compared', async () => {
    const fixture = await Fixture.start('replica');
    await fixture.failOver('promotion', 'silent');
    await fixture.admit(0, 1);
    assert.deepEqual(fixture.doubts, [0, 1, 2]);
    await fixture.admit(2);
    assert.deepEqual(fixture.doubts, []);
  });

  it('does not accept the word of a former leader', async () => {
    const fixture = await Fixture.start('replica');
    fixture.database.sequencer.lead(TOPIC_ID, 0, 1);
    await fixture.failOver();
    await fixture.admit(0, 1);
    assert.deepEqual(fixture.doubts, [0, 2]);
  });

  for (const [kind, order] of [
    ['promotion', [0, 1]],
    ['promotion', [1, 0]],
    ['snapshot', [0, 1]],
  ] as const)
    it(`is no longer trusted once a broker misses a commit (${kind}, in the order ${order.join()})`, async () => {
      const fixture = await Fixture.start('sync');
      fixture.processes[1]!.renewals = 6;
      await fixture.failOver(kind);
      await fixture.admit(...order);
      assert.deepEqual([fixture.doubts, fixture.processes[1]!.reopenings], [[2], 1]);
    });

  it('does not end the doubts about its predecessor', async () => {
    const fixture = await Fixture.start('replica');
    await fixture.failOver();
    fixture.follow('sync');
    await fixture.admit(0, 1);
    await fixture.failOver();
    await fixture.admit(0, 1, 2);
    assert.deepEqual(fixture.doubts, [2]);
  });

  it('stays in service when a late broker reports a loss that an operator has accepted', async () => {
    const fixture = await Fixture.start('replica');
    fixture.processes[2]!.endOffset = 12;
    await fixture.failOver();
    await fixture.admit(0, 1);
    await fixture.database.endDoubts([{ topicId: TOPIC_ID, partition: 2 }]);
    await fixture.admit(2);
    assert.deepEqual([fixture.doubts, await fixture.database.acknowledgedEnds()], [[], []]);
  });

  it('stops only a broker whose metadata it lacks, and lets that one start again', async () => {
    const fixture = await Fixture.start('sync');
    fixture.processes[0]!.hasMetadata = false;
    await fixture.failOver();
    await assert.rejects(fixture.admit(0), { code: 'metadata-lost' });
    await fixture.admit(1, 2);
    const { guard } = await new Process(fixture, 3).start();
    assert.deepEqual(
      [await guard.coversLoss('session 0'), await guard.coversLoss('session 1')],
      [true, false],
    );
    assert.deepEqual(
      [fixture.processes.flatMap(({ fatal }) => fatal), fixture.doubts],
      [['metadata-lost'], [0]],
    );
  });

  it('is no longer trusted once a broker returns with commits that it lacks', async () => {
    const fixture = await Fixture.start('sync replica');
    await fixture.failOver();
    await fixture.admit(0, 1);
    assert.ok(await (await new Process(fixture, 3).start()).guard.coversLoss('session 2'));
    fixture.follow('replica');
    await fixture.admit();
    assert.deepEqual(fixture.doubts, [2]);
  });

  it('is not left for the former primary', async () => {
    const fixture = await Fixture.start('sync');
    const former = fixture.database.copy('snapshot');
    await fixture.failOver();
    await fixture.admit(0);
    await assert.rejects(fixture.processes[0]!.admit(former), { code: 'UNAVAILABLE' });
    assert.deepEqual(fixture.processes[0]!.fatal, []);
  });
});

describe('a broker that starts', () => {
  const cases: [CopyKind, after: string, outcome: string][] = [
    ['snapshot', '', 'serves'],
    ['promotion', 'replica', 'serves'],
    ['promotion', '', 'doubts'],
    ['recovery', '', 'recovered'],
    ['recovery', 'replica', 'serves'],
    ['dump', 'replica', 'copy'],
  ];
  for (const [kind, after, expected] of cases)
    it(`finds "${expected}" on a ${kind} that is followed by [${after}]`, async () => {
      const fixture = await Fixture.start('sync replica');
      await fixture.failOver(kind);
      fixture.follow(after);
      const outcome = await new Process(fixture, 3).start('session 0').then(
        ({ offline }) => (offline.length > 0 ? 'doubts' : 'serves'),
        ({ code }: OwnershipError) => code,
      );
      assert.deepEqual([outcome, fixture.database.row.blocked], [expected, kind === 'dump' ? 'copy' : null]);
    });

  it('refuses a snapshot or a clone at another address, unless a member has used it', async () => {
    for (const isStorageReplicated of [false, true]) {
      const fixture = await Fixture.start('', isStorageReplicated);
      if (isStorageReplicated) fixture.database.timeline = null;
      await fixture.failOver('snapshot');
      const start = (isMember: boolean) =>
        new Process(fixture, 3, isStorageReplicated, 'staging:5432').guard.start(isMember);
      for (const _ of ['first', 'again']) await assert.rejects(start(false), { code: 'relocated' });
      await start(true);
      await start(false);
    }
  });

  it('accepts another address for a running server, after a promotion and after a takeover', async () => {
    const fixture = await Fixture.start('sync');
    const start = (address: string) => new Process(fixture, 3, false, address).guard.start();
    await start('pooler:6432');
    await fixture.scheduler.runFor(LEASE_MS);
    assert.equal(fixture.database.record?.address, 'pooler:6432');
    await fixture.failOver('promotion');
    await start('standby:5432');
    await fixture.failOver('snapshot');
    await fixture.database.finishTakeover(createRecord(await fixture.database.observe(false)));
    fixture.database.restart();
    await start('moved:5432');
  });

  it('trusts a synchronous standby only once a broker of its primary has found its last renewal', async () => {
    for (const witness of ['data directory', 'survivor']) {
      const fixture = await Fixture.start('sync');
      await fixture.failOver();
      const { offline } = await new Process(fixture, 3).start();
      await new Process(fixture, 4).start('a session that had ended earlier');
      assert.deepEqual(
        [offline, fixture.doubts],
        [
          [0, 1, 2],
          [0, 1, 2],
        ],
      );
      await (witness === 'survivor' ? fixture.admit(0) : new Process(fixture, 5).start('session 0'));
      assert.deepEqual(fixture.doubts, []);
    }
  });

  it('needs no witness if the provider replicates the storage', async () => {
    const fixture = await Fixture.start('', true);
    await fixture.failOver();
    assert.deepEqual((await new Process(fixture, 3, true).start()).offline, []);
  });

  it('takes a restart for a promotion if there is no timeline, unless the storage is replicated', async () => {
    for (const isStorageReplicated of [false, true]) {
      const fixture = await Fixture.start('', isStorageReplicated);
      fixture.database.timeline = null;
      await fixture.failOver('snapshot');
      const started = new Process(fixture, 3).start();
      await (isStorageReplicated ? started : assert.rejects(started, { code: 'recovered' }));
    }
  });

  it('needs a copy for read-only mode, and blocks it', async () => {
    const fixture = await Fixture.start('sync');
    await assert.rejects(new Process(fixture, 3).guard.startReadOnly(), { code: 'owner' });
    await fixture.failOver('snapshot');
    await new Process(fixture, 3).guard.startReadOnly();
    await assert.rejects(new Process(fixture, 3).start(), { code: 'read-only' });
  });
});

describe('a running broker', () => {
  it('reports when the synchronous standby goes and comes', async () => {
    const fixture = await Fixture.start('sync');
    for (const standbys of ['replica', 'sync']) {
      fixture.follow(standbys);
      await fixture.admit();
      assert.equal(fixture.processes[0]!.guard.lacksSynchronousStandby, standbys === 'replica');
    }
  });

  it('stops after a takeover, and does not block the database again', async () => {
    const fixture = await Fixture.start('sync');
    const { database } = fixture;
    const [process] = fixture.processes as [Process];
    await database.finishTakeover(createRecord(await database.observe(false)));
    await process.guard.reportLoss();
    await fixture.admit();
    assert.deepEqual([process.fatal, database.row.blocked], [['superseded'], null]);
  });

  it('retries recording a loss', async (t) => {
    for (const times of [4, 5]) {
      const fixture = await Fixture.start('sync');
      t.mock.method(fixture.database, 'block', () => Promise.reject(new Error('unavailable')), { times });
      await fixture.scheduler.run(fixture.processes[0]!.guard.reportLoss());
      assert.equal(fixture.database.row.blocked, times === 4 ? 'lost' : null);
    }
  });
});
