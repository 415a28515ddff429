// Why a sink wants its batch again, together with the records that have arrived since.

import { RewindError } from '../api/connector.ts';

/** Unlike other rewinds, it leaves the offsets their meaning, so no dead letter is written a second time. */
export class LookAheadError extends RewindError {}
