// What proposals that go into one write come to: each decides on the image that those before it leave, as long as there is room for what it adds.
import { addsMetadata } from './adds-metadata.ts';
import { applyChanges } from '../image/apply-change.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import { MetadataError } from './metadata-store.ts';

/** As many partitions, access rules and credentials as there may be, with names of usual length, take half of it. */
export const DEFAULT_MAX_BYTES = 64 << 20;

/**
 * Extra space for ACLs, credentials and quotas. A client that fills the metadata with topics or group configs must
 * not be able to stop an administrator from locking it out.
 */
export const SECURITY_RESERVE_BYTES = 1 << 20;

const restrictsClients = ({ kind }: MetadataChange): boolean =>
  kind === 'acls-changed' || kind === 'scram-credentials-changed' || kind === 'client-quotas-changed';

/** What those are told for whom there is no room. */
export function fullError(): MetadataError {
  return new MetadataError(
    'FULL',
    'There is as much metadata (topics, settings, quotas, access rules, credentials) as there may be. Remove some of it first.',
  );
}

export interface Proposal {
  /** Decides on `image`; the changes, or undefined when it threw (it is settled then). May be asked again, when others came first. */
  decide(image: MetadataImage): readonly MetadataChange[] | undefined;
  /** What it decided last is durable. */
  answer(): void;
  fail(error: unknown): void;
}

/** What `MetadataStore.propose` is given, as a proposal that `settled` follows. */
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
  /** Of `changes`, each as JSON. */
  readonly texts: readonly string[];
  readonly image: MetadataImage;
  /** Nothing of theirs was done: they add more than there is room for. */
  readonly tooMuch: readonly Proposal[];
}

/** Lets each proposal decide on the image that the ones before it leave. @param room bytes that may be added */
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
    // Not with `push(...)`: one request may bring more changes than a call can have arguments.
    for (const change of decided) changes.push(change);
    for (const text of own) texts.push(text);
    settled.push(proposal);
  }
  return { settled, changes, texts, image, tooMuch };
}
