// The built-in assignors, by name.

import { clientError } from '../../../errors/kafka-error.ts';
import type { Assignor, AsyncAssignor } from './assignor.ts';
import { cooperativeStickyAssignor } from './cooperative-sticky-assignor.ts';
import { adaptCustomAssignor, type CustomAssignor } from './custom-assignor.ts';
import { rangeAssignor } from './range-assignor.ts';
import { roundRobinAssignor } from './round-robin-assignor.ts';

const ASSIGNORS = {
  'cooperative-sticky': cooperativeStickyAssignor,
  range: rangeAssignor,
  roundrobin: roundRobinAssignor,
  // KafkaJS uses this protocol name for its round-robin assignor. Supporting the name lets KafkaJS members
  // share a group with this client. A KafkaJS leader assigns the topics of its own subscription to all
  // members, regardless of their subscriptions.
  RoundRobinAssigner: { ...roundRobinAssignor, name: 'RoundRobinAssigner', ignoresSubscriptions: true },
} as const;

export type AssignorName = keyof typeof ASSIGNORS;

/**
 * Resolves a built-in assignor name or wraps a custom assignor.
 *
 * @throws KafkaError INVALID_ARGUMENT if it is neither
 */
export function resolveAssignor(chosen: AssignorName): Assignor;
export function resolveAssignor(chosen: AssignorName | CustomAssignor): Assignor | AsyncAssignor;
export function resolveAssignor(chosen: AssignorName | CustomAssignor): Assignor | AsyncAssignor {
  if (typeof chosen === 'string' && Object.hasOwn(ASSIGNORS, chosen)) return ASSIGNORS[chosen];
  const custom: Partial<CustomAssignor> | undefined = typeof chosen === 'object' ? (chosen ?? {}) : undefined;
  if (typeof custom?.name === 'string' && custom.name !== '' && typeof custom.assign === 'function')
    return adaptCustomAssignor(chosen as CustomAssignor);
  throw clientError('INVALID_ARGUMENT', `invalid assignor ${JSON.stringify(chosen)}`, {
    hint:
      `Use one of ${Object.keys(ASSIGNORS).join(', ')}, or an object with a \`name\` and an ` +
      '`assign` function.',
  });
}
