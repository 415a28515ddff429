// The fuzzer's attacks. Only those listed in `allAttacks` run.
import type { Attack } from '../attack.ts';
import { conversation } from './conversation.ts';
import { nonReadingClient } from './deaf-reader.ts';
import { slowloris } from './drip.ts';
import { halfOpen } from './half-open.ts';
import { saslExchanges } from './log-ins.ts';
import { manyConnections } from './many-connections.ts';
import { mutatedRequests } from './mutated-requests.ts';
import { randomBytesAttack } from './random-bytes.ts';

export const allAttacks: readonly Attack[] = [
  conversation,
  mutatedRequests,
  randomBytesAttack,
  slowloris,
  halfOpen,
  saslExchanges,
  nonReadingClient,
  manyConnections,
];
