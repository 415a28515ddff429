// ACL operations and their protocol values. An ACL names one operation. Describe responses carry a bit set of
// the operations that the caller is allowed to perform (KIP-430).

/** The operation names, indexed by their protocol value. */
export const OPERATIONS = [
  'unknown',
  'any',
  'all',
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'cluster-action',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
  'create-tokens',
  'describe-tokens',
  'two-phase-commit',
] as const;

export type AclOperation = Exclude<(typeof OPERATIONS)[number], 'unknown' | 'any'>;

/** The operations that an ACL can allow or deny. */
export const ACL_OPERATIONS: readonly AclOperation[] = OPERATIONS.filter(isAclOperation);

/** The value of an authorized-operations field if the operations were not requested or are unavailable. */
const AUTHORIZED_OPERATIONS_OMITTED = -(2 ** 31);

/** Decodes a bit set of operations. Returns undefined if the broker omitted it. */
export function decodeOperations(bits: number): readonly AclOperation[] | undefined {
  if (bits === AUTHORIZED_OPERATIONS_OMITTED) return undefined;
  return OPERATIONS.filter(
    (name, protocolValue): name is AclOperation =>
      isAclOperation(name) && (bits & (1 << protocolValue)) !== 0,
  );
}

function isAclOperation(name: (typeof OPERATIONS)[number]): name is AclOperation {
  return name !== 'unknown' && name !== 'any';
}
