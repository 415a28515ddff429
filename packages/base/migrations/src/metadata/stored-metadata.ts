// The parts of the metadata in versions 1 and 2 that a step reads. Everything else is copied unread.

/** Gets a sentence for the operator. */
export type Notify = (message: string) => void;

type Entries<Value> = readonly (readonly [string, Value])[];
export type Configs<Value = string> = Readonly<Record<string, Value>>;

export interface Partition {
  readonly leader: number;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  readonly isr: readonly number[];
}

export interface Mirror {
  readonly name: string;
  readonly state: string;
  readonly definition: { readonly standby?: boolean; readonly full?: boolean };
  readonly encryptedSource: string;
  readonly completeAsOfMs: number;
  /** Where a former primary sends its clients. */
  readonly primary?: unknown;
  readonly [field: string]: unknown;
}

export interface MirroredTopic {
  readonly mirror: string;
  readonly sinceMs: number;
  readonly isClosing: boolean;
  readonly failover?: unknown;
  readonly [field: string]: unknown;
}

export interface Credential {
  readonly user: string;
  readonly mechanism: number;
  readonly createdVersion?: number;
}

export interface Snapshot {
  readonly topics: readonly {
    readonly name: string;
    readonly partitions: readonly (readonly [number, number, readonly number[], (readonly number[])?])[];
  }[];
  readonly configs: { readonly broker: Configs<Configs>; readonly clientMetrics?: Configs<Configs> };
  readonly features?: Configs<number>;
  readonly scramCredentials?: readonly Credential[];
  readonly mirrors?: readonly Mirror[];
  readonly mirroredTopics?: Entries<MirroredTopic>;
  readonly standbys?: Entries<unknown>;
  readonly ownerEpoch?: number;
  readonly drill?: string | null;
  readonly [field: string]: unknown;
}

export type Change =
  | { readonly kind: 'topic-created'; readonly name: string; readonly partitions: readonly Partition[] }
  | { readonly kind: 'topic-deleted'; readonly name: string }
  | { readonly kind: 'partitions-added'; readonly topic: string; readonly partitions: readonly Partition[] }
  | {
      readonly kind: 'partition-changed';
      readonly topic: string;
      readonly partition: number;
      readonly state: Partition;
    }
  | {
      readonly kind: 'configs-changed';
      readonly resource: string;
      readonly name: string;
      readonly configs: Configs<string | null>;
    }
  | {
      readonly kind: 'scram-credentials-changed';
      readonly added: readonly Credential[];
      readonly removed: readonly string[];
    }
  | {
      readonly kind: 'mirrors-changed';
      readonly mirrors?: Entries<Mirror | null>;
      readonly topics?: Entries<MirroredTopic | null>;
      readonly standbys?: Entries<unknown>;
      readonly lastFailoverMs?: number;
    }
  | { readonly kind: 'owner-changed'; readonly epoch: number; readonly drill: string | null };
