// The attacks, in the order in which they run. Those that use their whole time budget come first. Only
// attacks listed here run.
import type { Attack } from '../harness.ts';
import { arrays } from './arrays.ts';
import { batches } from './batches.ts';
import { concurrentRequests } from './concurrent-requests.ts';
import { manyTopics } from './many-topics.ts';
import { abruptDisconnects } from './abrupt-disconnects.ts';
import { slowloris } from './slowloris.ts';
import { handshakes } from './handshakes.ts';
import { http } from './http.ts';
import { schedules } from './schedules.ts';
import { slowReaders } from './slow-readers.ts';
import { unauthenticatedClients } from './unauthenticated.ts';
import { values } from './values.ts';

export const allAttacks: readonly Attack[] = [
  values,
  arrays,
  abruptDisconnects,
  batches,
  schedules,
  concurrentRequests,
  http,
  slowloris,
  slowReaders,
  handshakes,
  unauthenticatedClients,
  manyTopics,
];
