// The entry point of `moldau cluster verify` and `moldau takeover`.

export { type RecoveryContext, withCluster } from './open-recovery.ts';
export { takeOver, type TakeoverReport } from './takeover.ts';
export { verifyCluster, type VerifyReport } from './verify.ts';
