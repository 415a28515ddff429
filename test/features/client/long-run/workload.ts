// The names that the long run and its workers have in common.

export const TOPIC = 'events';
export const COPY_TOPIC = 'copies';
export const PARTITIONS = 3;

/** Each kind of consumer. It is also the name of the consumer's group. */
export const KINDS = [
  'consumer',
  'classic',
  'pattern',
  'assigned',
  'share',
  'exactly-once',
  'kafkajs',
] as const;
export type Kind = (typeof KINDS)[number];
