// Why a destination refuses a sink as a whole: its credentials, its permissions or its address.
//
// One response cannot tell a wrong config from a deploy, a rotated password or an outage of the credential
// service. A task therefore waits, and `moldau apply`, whose user can correct the config, rejects the sink.

import { BlockedError } from './blocked-error.ts';

/** It is a BlockedError, because a permission can be missing for only one of a sink's topics. */
export class AccessError extends BlockedError {
  override readonly name = 'AccessError';
}
