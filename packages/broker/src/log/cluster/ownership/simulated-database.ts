// A simulated PostgreSQL server that can be copied, restarted and promoted: the log's tables, the sessions,
// and the ownership tables by the rules of postgres-ownership.ts.
import { TOPIC_ID } from '../../log-fixture.ts';
import { SimulatedSequencer } from '../simulated-sequencer.ts';
import { SimulatedMaintenance } from '../simulated-upkeep.ts';
import {
  highestEnds,
  type BlockReason,
  type LogEnd,
  type OwnershipState,
  type OwnershipTables,
  type PreparedAdvance,
  type ServerIdentity,
} from './ownership-tables.ts';

/** `dump` is a logical copy. `snapshot` and `promotion` are physical; the latter starts a new timeline. */
export type CopyKind = 'dump' | 'snapshot' | 'promotion';

/** Identities only have to differ, so the counter does not affect determinism. */
let identities = 0;

export class SimulatedDatabase implements OwnershipTables {
  readonly sequencer: SimulatedSequencer;
  readonly maintenance: SimulatedMaintenance;
  /** By session id: the server instance that the session has vouched for. */
  readonly sessionRows = new Map<string, string | undefined>();
  server: ServerIdentity = { database: 'first', instance: 'first', timeline: 1, synchronous: false };
  row: Omit<OwnershipState, 'server'> = {
    generation: 0,
    token: '',
    nextToken: null,
    takeover: 0,
    blocked: null,
  };
  #acknowledged: readonly LogEnd[] = [];

  constructor(sequencer = new SimulatedSequencer()) {
    this.sequencer = sequencer;
    this.maintenance = new SimulatedMaintenance(sequencer);
  }

  copy(kind: CopyKind): SimulatedDatabase {
    const copy = new SimulatedDatabase(this.sequencer.copy());
    copy.row = this.row;
    copy.server = this.server;
    copy.#acknowledged = this.#acknowledged;
    for (const [id, instance] of this.sessionRows) copy.sessionRows.set(id, instance);
    copy.restart(kind);
    return copy;
  }

  /** The same data on another server instance. `promotion` is a failover that loses nothing. */
  restart(kind: CopyKind = 'snapshot'): void {
    const instance = `server-${++identities}`;
    const { database, timeline, synchronous } = this.server;
    this.server = {
      database: kind === 'dump' ? instance : database,
      instance,
      timeline: kind === 'promotion' ? timeline + 1 : timeline,
      synchronous,
    };
  }

  /** The ids of all objects that rows or journal entries reference. */
  referencedObjects(): Set<string> {
    const { partitions, entries } = this.sequencer;
    const rows = partitions.filter(({ deleted }) => !deleted).flatMap((partition) => partition.rows);
    return new Set([
      ...rows.flatMap(({ object }) => object ?? []),
      ...entries.flatMap(({ objects }) => objects),
    ]);
  }

  async read(): Promise<OwnershipState> {
    return { ...this.row, server: this.server };
  }

  async prepare(
    seen: OwnershipState,
    token: string,
    candidates: readonly string[],
  ): Promise<PreparedAdvance | undefined> {
    const { generation, blocked, nextToken } = this.row;
    if (generation !== seen.generation || !this.#isInstance(seen) || blocked !== null) return undefined;
    this.row = { ...this.row, nextToken: nextToken ?? token };
    const isMarked = (id: string): boolean =>
      ['doomed', 'removed'].includes(this.sequencer.objects.get(id)?.state ?? '');
    return {
      token: nextToken ?? token,
      deletable: candidates.filter(isMarked),
      idle: this.sessionRows.size === 0,
      preparedAtMs: this.sequencer.now(),
    };
  }

  async confirmGeneration(generation: number, token: string, unownedSinceMs = Infinity): Promise<void> {
    if (this.row.generation !== generation - 1 || this.row.nextToken !== token) return;
    this.row = { ...this.row, generation, token, nextToken: null };
    for (const object of this.sequencer.objects.values())
      if (object.state === 'doomed' && object.sinceMs >= unownedSinceMs)
        object.sinceMs = this.sequencer.now();
  }

  async block(seen: OwnershipState, reason: BlockReason, acknowledged: readonly LogEnd[]): Promise<void> {
    if (this.row.takeover !== seen.takeover || !this.#isInstance(seen)) return;
    this.row = { ...this.row, blocked: this.row.blocked ?? reason };
    this.#acknowledged = [...highestEnds(this.#acknowledged, acknowledged).values()];
  }

  async acknowledgedEnds(): Promise<readonly LogEnd[]> {
    return this.#acknowledged;
  }

  async logEnds(exact: boolean): Promise<readonly LogEnd[]> {
    const journal = exact ? this.sequencer.entries.flatMap(({ rows }) => rows) : [];
    return this.sequencer.partitions.flatMap(({ logId, deleted, leaderEpoch, nextOffset }) => {
      const endOffset = journal.findLast((row) => row.logId === logId)?.nextOffset ?? nextOffset;
      return deleted ? [] : [{ topicId: TOPIC_ID, partition: logId, leaderEpoch, endOffset }];
    });
  }

  async vouch(seen: OwnershipState, session: string): Promise<void> {
    if (this.#isInstance(seen) && this.sessionRows.has(session))
      this.sessionRows.set(session, this.server.instance);
  }

  async sessions(): Promise<ReadonlyMap<string, boolean>> {
    return new Map([...this.sessionRows].map(([id, instance]) => [id, instance === this.server.instance]));
  }

  async finishTakeover(generation: number, token: string): Promise<void> {
    this.row = { generation, token, nextToken: null, takeover: generation, blocked: null };
    this.#acknowledged = [];
    for (const object of this.sequencer.objects.values())
      if (object.state === 'doomed') object.sinceMs = this.sequencer.now();
  }

  #isInstance({ server }: OwnershipState): boolean {
    return server.instance === this.server.instance;
  }
}
