// The attacks, in the order in which they run. Those that use their whole time budget come first. Only
// attacks listed here run.
import type { Attack } from '../attack.ts';
import { arrays } from './arrays.ts';
import { batches } from './batches.ts';
import { concurrentRequests } from './crowds.ts';
import { abruptDisconnects } from './deserters.ts';
import { slowloris } from './drippers.ts';
import { handshakes } from './handshakes.ts';
import { slowReaders } from './slow-readers.ts';
import { unauthenticatedClients } from './strangers.ts';
import { values } from './values.ts';

export const allAttacks: readonly Attack[] = [
  values,
  arrays,
  abruptDisconnects,
  batches,
  concurrentRequests,
  slowloris,
  slowReaders,
  handshakes,
  unauthenticatedClients,
];
