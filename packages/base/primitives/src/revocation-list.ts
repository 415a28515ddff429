// A bounded list of revoked credentials that expire by themselves, such as the sessions of one user.
//
// Invariant: a revoked credential stays revoked until it expires. When the list is full, it stops naming its
// oldest credential, and instead revokes all that expire no later than that one.

export const MAX_LISTED_REVOCATIONS = 16;

export interface Revocable {
  readonly id: string;
  /** In ms since the Unix epoch. */
  readonly expiresMs: number;
}

/** It can be serialized as JSON. */
export interface RevocationList {
  /** Ordered by expiry, earliest first. */
  readonly revoked: readonly Revocable[];
  /** Every credential that expires at or before this time is revoked too. */
  readonly revokedThroughMs: number;
}

export function isRevoked(list: RevocationList | undefined, { id, expiresMs }: Revocable): boolean {
  if (list === undefined) return false;
  return expiresMs <= list.revokedThroughMs || list.revoked.some((each) => each.id === id);
}

export function revoke(list: RevocationList | undefined, { id, expiresMs }: Revocable): RevocationList {
  const revoked = [...(list?.revoked ?? []), { id, expiresMs }].sort((a, b) => a.expiresMs - b.expiresMs);
  const dropped = revoked.length > MAX_LISTED_REVOCATIONS ? revoked.shift() : undefined;
  return { revoked, revokedThroughMs: Math.max(list?.revokedThroughMs ?? 0, dropped?.expiresMs ?? 0) };
}

/** Returns true if all credentials that the list revokes have expired, so that it can be deleted. */
export const isObsolete = ({ revoked }: RevocationList, nowMs: number): boolean =>
  revoked.every(({ expiresMs }) => expiresMs < nowMs);
