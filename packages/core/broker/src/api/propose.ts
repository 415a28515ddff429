// Applies a metadata change on behalf of a request.
import { ErrorCode } from '@moldau/protocol';
import type { MetadataChange } from '../metadata-image/change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { MetadataError } from '../metadata/metadata-store.ts';
import { errorOutcome, type Outcome } from '../config/outcome.ts';
import { BROKER_PRINCIPAL } from '../security/acls/access-control.ts';
import { LAST_ADMINISTRATOR, removesLastAdministrator } from '../security/acls/last-administrator.ts';
import type { BrokerContext, RequestContext } from './context.ts';

export type ProposalResult<Result> =
  | { readonly result: Result; readonly failure: undefined }
  /**
   * The change could not be stored, so the metadata is unchanged. The error is retriable unless the metadata
   * store has reached its size limit.
   */
  | { readonly result: undefined; readonly failure: Outcome };

/**
 * Proposes a metadata change. Waits until the change is durable, new partitions are open and deleted
 * partitions are removed.
 *
 * @param decide receives the current metadata image, and returns the changes to store and the result for the
 *   caller
 */
export async function propose<Result>(
  broker: BrokerContext,
  decide: (image: MetadataImage) => {
    readonly changes: readonly MetadataChange[];
    readonly response: Result;
  },
): Promise<ProposalResult<Result>> {
  try {
    const response = await broker.metadata.propose(decide);
    await broker.partitions.whenIdle();
    return { result: response, failure: undefined };
  } catch (error) {
    if (!(error instanceof MetadataError)) throw error;
    if (error.code === 'FULL')
      return { result: undefined, failure: errorOutcome(ErrorCode.POLICY_VIOLATION, error.message) };
    broker.logger.error({ event: 'metadata.write_failed', err: error }, 'failed to store a metadata change');
    return { result: undefined, failure: errorOutcome(ErrorCode.KAFKA_STORAGE_ERROR, error.message) };
  }
}

/**
 * Like `propose`, for what a full mirror copies. A node that has moved rejects the change, because an
 * operator who still uses its address would believe that the other node has changed.
 */
export function proposeUnlessMoved<Result>(
  broker: BrokerContext,
  { principal }: RequestContext,
  decide: Parameters<typeof propose<Result>>[1],
): Promise<ProposalResult<Result>> {
  if (!broker.fence.hasMoved || principal === BROKER_PRINCIPAL) return propose(broker, decide);
  const message = 'This node has moved. Send the request to the source in "moldau mirror status".';
  return Promise.resolve({ result: undefined, failure: errorOutcome(ErrorCode.POLICY_VIOLATION, message) });
}

/**
 * Like `proposeUnlessMoved`, for a change of users or ACLs, which must leave an administrator. A mirror is
 * exempt, because its copy must equal the source.
 *
 * @param isLocal true if the change concerns only this node, even after a move
 */
export async function proposeAccessChange<Result>(
  broker: BrokerContext,
  context: RequestContext,
  decide: Parameters<typeof propose<Result>>[1],
  isLocal = false,
): Promise<ProposalResult<Result>> {
  const guarded: Parameters<typeof propose<ProposalResult<Result>>>[1] = (image) => {
    const { changes, response } = decide(image);
    return context.principal !== BROKER_PRINCIPAL && removesLastAdministrator(broker.config, image, changes)
      ? { changes: [], response: { result: undefined, failure: LAST_ADMINISTRATOR } }
      : { changes, response: { result: response, failure: undefined } };
  };
  const proposal = await (isLocal ? propose(broker, guarded) : proposeUnlessMoved(broker, context, guarded));
  return proposal.failure === undefined ? proposal.result : proposal;
}
