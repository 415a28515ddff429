// Applies a metadata change on behalf of a request.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { MetadataChange } from '../image/change.ts';
import type { MetadataImage } from '../image/image.ts';
import { MetadataError } from '../metadata/metadata-store.ts';
import { refusal, type Outcome } from '../settings/outcome.ts';
import type { Services } from './services.ts';

export type Proposed<Answer> =
  | { readonly answer: Answer; readonly failure: undefined }
  /**
   * The change could not be stored and nothing has changed. The error is retriable unless the metadata is
   * full.
   */
  | { readonly answer: undefined; readonly failure: Outcome };

/**
 * Proposes a change. Waits until it is durable, new partitions are open and deleted partitions are removed.
 */
export async function propose<Answer>(
  services: Services,
  decide: (image: MetadataImage) => { readonly changes: readonly MetadataChange[]; readonly answer: Answer },
): Promise<Proposed<Answer>> {
  try {
    const answer = await services.metadata.propose(decide);
    await services.partitions.settled();
    return { answer, failure: undefined };
  } catch (error) {
    if (!(error instanceof MetadataError)) throw error;
    if (error.code === 'FULL')
      return { answer: undefined, failure: refusal(ErrorCode.POLICY_VIOLATION, error.message) };
    services.logger.error({ event: 'metadata.write_failed', err: error }, 'failed to store a metadata change');
    return { answer: undefined, failure: refusal(ErrorCode.KAFKA_STORAGE_ERROR, error.message) };
  }
}
