// Why a connector may not change its external system: that belongs to another copy of the cluster. See
// docs/decisions/log-positions.md.

import { RetriableError } from '../api/connector.ts';

const REMEDY = 'If this cluster is the real one, run "moldau takeover" on it. Otherwise stop the connector.';

/** The connector waits for a takeover. No limit on retries applies. */
export class NotOwnerError extends RetriableError {
  static {
    this.brand('NotOwnerError');
  }

  override readonly name = 'NotOwnerError';

  constructor(reason: string) {
    super(`The connector leaves its external system unchanged. ${reason}`);
  }

  /** @param resource a noun phrase, such as `the slot shop` */
  static replaced(resource: string, storedEpoch: number, ownEpoch: number): NotOwnerError {
    return new NotOwnerError(
      `Another cluster has taken over ${resource}, with the owner epoch ${storedEpoch}. This one has ` +
        `${ownEpoch}, so it is a former owner, a copy or a new data directory. ${REMEDY}`,
    );
  }

  /** @param evidence a sentence about what the external system has seen, and this cluster lacks */
  static outdated(evidence: string): NotOwnerError {
    return new NotOwnerError(`${evidence} The cluster can be an older copy, such as a snapshot. ${REMEDY}`);
  }
}
