// Evaluates a batch of proposals for one metadata write. Each proposal sees the image produced by the earlier
// ones, and is rejected if it would exceed the metadata size limit.
import { addsMetadata } from './adds-metadata.ts';
import { applyChanges } from '../image/apply-change.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import { MetadataError } from './metadata-store.ts';

/** The maximum numbers of partitions, ACLs and credentials, with typical names, use about half of this. */
export const DEFAULT_MAX_BYTES = 64 << 20;

/**
 * Extra space for ACLs, credentials and quotas. A client that fills the metadata with topics or group configs must
 * not be able to stop an administrator from locking it out.
 */
export const SECURITY_RESERVE_BYTES = 1 << 20;

const restrictsClients = ({ kind }: MetadataChange): boolean =>
  kind === 'acls-changed' || kind === 'scram-credentials-changed' || kind === 'client-quotas-changed';

/** Creates the error for a proposal that exceeds the size limit. */
export function fullError(): MetadataError {
  return new MetadataError(
    'FULL',
    'The metadata size limit is reached. Delete some topics, configs, quotas, ACLs or credentials first.',
  );
}

export interface Proposal {
  /**
   * Returns the changes for `image`, or undefined if the proposal threw and has already failed. It is called
   * again if another write wins.
   */
  decide(image: MetadataImage): readonly MetadataChange[] | undefined;
  /** Completes the proposal after its latest changes have become durable. */
  answer(): void;
  fail(error: unknown): void;
}

/** Wraps the callback of `MetadataStore.propose` in a Proposal and a promise for its response. */
export function proposalOf<Answer>(
  decide: (image: MetadataImage) => {
    readonly changes: readonly MetadataChange[];
    readonly answer: Answer;
  },
): { readonly proposal: Proposal; readonly settled: Promise<Answer> } {
  const { promise, resolve, reject } = Promise.withResolvers<Answer>();
  let decided: { readonly answer: Answer } | undefined;
  const proposal: Proposal = {
    decide(image) {
      try {
        const decision = decide(image);
        decided = decision;
        return decision.changes;
      } catch (error) {
        reject(error instanceof Error ? error : new Error(String(error)));
        return undefined;
      }
    },
    answer() {
      if (decided !== undefined) resolve(decided.answer);
    },
    fail: reject,
  };
  return { proposal, settled: promise };
}

export interface Decided {
  readonly settled: readonly Proposal[];
  readonly changes: readonly MetadataChange[];
  /** The JSON encoding of each change. */
  readonly texts: readonly string[];
  readonly image: MetadataImage;
  /** Proposals that exceed the size limit. None of their changes were applied. */
  readonly tooMuch: readonly Proposal[];
}

/**
 * Evaluates the proposals in order, each against the image that the previous ones produced. @param
 * availableBytes how many bytes may be added
 */
export function decideAll(group: readonly Proposal[], start: MetadataImage, room: number): Decided {
  const settled: Proposal[] = [];
  const changes: MetadataChange[] = [];
  const texts: string[] = [];
  const tooMuch: Proposal[] = [];
  let left = room;
  let image = start;
  for (const proposal of group) {
    const decided = proposal.decide(image);
    if (decided === undefined) {
      continue;
    }
    const own = decided.map((change) => JSON.stringify(change));
    const bytes = own.reduce((sum, text) => sum + text.length, 0);
    const reserve = decided.every(restrictsClients) ? SECURITY_RESERVE_BYTES : 0;
    if (bytes > left + reserve && decided.some(addsMetadata)) {
      tooMuch.push(proposal);
      continue;
    }
    try {
      image = applyChanges(image, decided);
    } catch (error) {
      proposal.fail(error);
      continue;
    }
    left -= bytes;
    // Avoid `push(...)`, because one request can have more changes than the argument limit allows.
    for (const change of decided) changes.push(change);
    for (const text of own) texts.push(text);
    settled.push(proposal);
  }
  return { settled, changes, texts, image, tooMuch };
}
