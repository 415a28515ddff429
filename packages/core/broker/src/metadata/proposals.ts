// Evaluates a batch of proposals for one metadata write. A proposal is one call to `MetadataStore.propose`.
// Each proposal sees the image produced by the earlier ones, and is rejected if it would exceed the metadata
// size limit.
import { applyChanges } from '../metadata-image/apply-change.ts';
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { MetadataError } from './metadata-store.ts';

/**
 * Returns true for the kinds of change with which clients add metadata. Such changes are rejected when the
 * metadata is full. Removals and changes that the broker itself needs are always allowed.
 */
function growsMetadata(change: MetadataChange): boolean {
  switch (change.kind) {
    case 'topic-created':
      return !change.internal;
    case 'partitions-added':
    case 'topic-keys-changed':
      return true;
    case 'configs-changed':
      return Object.values(change.configs).some((value) => value !== null);
    case 'client-quotas-changed':
      return Object.values(change.values).some((value) => value !== null);
    case 'acls-changed':
    case 'scram-credentials-changed':
    case 'delegation-tokens-changed':
    case 'logouts-changed':
      return change.added.length > 0;
    case 'mirrors-changed':
      return change.entries?.some(([, mirror]) => mirror !== null) === true;
    default:
      return false;
  }
}

/**
 * The default size limit of the metadata, in bytes. A cluster with the maximum numbers of partitions, ACLs
 * and credentials uses about half of it, if their names are of typical length.
 */
export const DEFAULT_MAX_BYTES = 64 << 20;

/**
 * Extra space above the size limit for ACLs, credentials and quotas. It lets an administrator lock out a
 * client that has filled the metadata with topics or group configs.
 */
export const SECURITY_RESERVE_BYTES = 1 << 20;

const isSecurityChange = ({ kind }: MetadataChange): boolean =>
  kind === 'acls-changed' ||
  kind === 'scram-credentials-changed' ||
  kind === 'static-passwords-overridden' ||
  kind === 'client-quotas-changed';

/** Creates the error for a proposal that exceeds the size limit. */
export function metadataFullError(): MetadataError {
  return new MetadataError(
    'FULL',
    'The metadata size limit is reached. Delete some topics, configs, quotas, ACLs or credentials first.',
  );
}

export interface Proposal {
  /**
   * Returns the changes for `image`. If the caller's callback throws, rejects the proposal and returns
   * undefined. The store calls this method again if another write commits first.
   */
  decide(image: MetadataImage): readonly MetadataChange[] | undefined;
  /**
   * Resolves the proposal with the response from the last `decide` call. The store calls this method once the
   * changes from that call are durable.
   */
  complete(): void;
  fail(error: unknown): void;
}

/** Wraps the callback of `MetadataStore.propose` in a Proposal and a promise for its response. */
export function createProposal<Response>(
  decide: (image: MetadataImage) => {
    readonly changes: readonly MetadataChange[];
    readonly response: Response;
  },
): { readonly proposal: Proposal; readonly result: Promise<Response> } {
  const { promise, resolve, reject } = Promise.withResolvers<Response>();
  let decided: { readonly response: Response } | undefined;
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
    complete() {
      if (decided !== undefined) resolve(decided.response);
    },
    fail: reject,
  };
  return { proposal, result: promise };
}

export interface ProposalBatch {
  readonly accepted: readonly Proposal[];
  readonly changes: readonly MetadataChange[];
  /** The JSON encoding of each change. */
  readonly encoded: readonly string[];
  readonly image: MetadataImage;
  /** Proposals that exceed the size limit. None of their changes were applied. */
  readonly overLimit: readonly Proposal[];
}

/**
 * Evaluates the proposals in order, each against the image that the previous ones produced.
 * @param availableBytes how many bytes of changes may be added before the size limit is reached
 */
export function evaluateProposals(
  proposals: readonly Proposal[],
  start: MetadataImage,
  availableBytes: number,
): ProposalBatch {
  const accepted: Proposal[] = [];
  const changes: MetadataChange[] = [];
  const encoded: string[] = [];
  const overLimit: Proposal[] = [];
  let remainingBytes = availableBytes;
  let image = start;
  for (const proposal of proposals) {
    const decided = proposal.decide(image);
    if (decided === undefined) {
      continue;
    }
    const encodedChanges = decided.map((change) => JSON.stringify(change));
    const bytes = encodedChanges.reduce((sum, text) => sum + text.length, 0);
    const reserve = decided.every(isSecurityChange) ? SECURITY_RESERVE_BYTES : 0;
    if (bytes > remainingBytes + reserve && decided.some(growsMetadata)) {
      overLimit.push(proposal);
      continue;
    }
    try {
      image = applyChanges(image, decided);
    } catch (error) {
      proposal.fail(error);
      continue;
    }
    remainingBytes -= bytes;
    // Avoid `push(...)`, because one request can have more changes than the argument limit allows.
    for (const change of decided) changes.push(change);
    for (const text of encodedChanges) encoded.push(text);
    accepted.push(proposal);
  }
  return { accepted, changes, encoded, image, overLimit };
}
