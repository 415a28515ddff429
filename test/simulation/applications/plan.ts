// Derives from a seed which roles run and which events can happen. Each seed enables only a few of each. That
// keeps a seed cheap, and it finds more, because one kind of event cannot hide the effects of another.
import { SeededRandom } from '@moldau/runtime/simulated';
import { type Engine, ENGINES } from '../brokers.ts';
import { DAY, HOUR, SECOND } from '../world.ts';

const WRITERS = ['producer', 'transactional', 'kafkajs-producer', 'source'] as const;
const READERS = [
  'consumer',
  'classic',
  'assigned',
  'pattern',
  'share',
  'exactly-once',
  'kafkajs',
  'sink',
] as const;
const EVENTS = [
  'backlog',
  'slow-handler',
  'restart',
  'crash',
  'deploy',
  'pause',
  'suspend',
  'disconnect',
  'restart-broker',
  'crash-broker',
  'grow-topic',
  'add-topic',
  'recreate-topic',
  'rotate-credentials',
  'reset-connections',
  'move-leaders',
] as const;

export type WriterName = (typeof WRITERS)[number];
export type ReaderName = (typeof READERS)[number];
export type EventName = (typeof EVENTS)[number];
export type RepeatedEvent = EventName | 'long-stop';

export interface Plan {
  readonly seed: number;
  readonly engine: Engine;
  readonly brokers: number;
  readonly writer: WriterName;
  readonly readers: readonly ReaderName[];
  /** The number of processes of each reader. */
  readonly replicas: number;
  readonly from: 'latest' | 'earliest';
  /** The format of the values. All but `json` use the schema registry. */
  readonly format: 'json' | 'avro' | 'protobuf' | 'json-schema';
  readonly security: 'none' | 'password' | 'oauth' | 'delegation-token';
  readonly partitions: number;
  readonly retentionMs: number;
  readonly compacted: boolean;
  /** The usual duration of a handler. */
  readonly handlerMs: number;
  readonly events: readonly EventName[];
  /** Whether the run ends with the check for leaks, which doubles its cost. */
  readonly checksLeaks: boolean;
  /** Whether that check includes the heap, which costs as much as twenty seeds. */
  readonly checksHeap: boolean;
  /** Whether events hit the readers while their handlers work through a backlog. */
  readonly isBusy: boolean;
  /** How early the timers of the applications can fire. */
  readonly timerErrorMs: number;
  /** The group protocol of the pattern consumer and of exactlyOnce(). */
  readonly protocol: 'consumer' | 'classic';
  /** Whether the sink connector sometimes leaves a rejection unhandled, which must fail only its task. */
  readonly hasSinkBug: boolean;
  /** If set, the run repeats only this event, and also has a consumer that never reads. */
  readonly repeatedEvent?: RepeatedEvent;
}

export function pick<T>(random: SeededRandom, items: readonly T[]): T {
  return items[random.integer(Math.max(1, items.length))]!;
}

export function choosePlan(seed: number): Plan {
  // The world draws from a generator with the same seed. Skip its first forks, to be independent of them.
  const root = new SeededRandom(seed);
  root.bytes(1000);
  const random = root.fork();
  const engine = pick(random, ENGINES);
  const hasMoreBrokers = random.chance(0.25);
  const writer = pick<WriterName>(random, ['producer', 'producer', 'producer', 'transactional', ...WRITERS]);
  const hasSerdes = writer === 'producer' || writer === 'transactional';
  const format = pick(random, ['avro', 'protobuf', 'json-schema'] as const);
  const compacted = random.chance(0.2);
  const readers = Array.from({ length: random.chance(0.15) ? 2 : 1 }, () => pick(random, READERS));
  // KafkaJS has no delegation tokens.
  const usesKafkajs = writer === 'kafkajs-producer' || readers.includes('kafkajs');
  const security = pick<Plan['security']>(random, [
    'password',
    'oauth',
    usesKafkajs ? 'none' : 'delegation-token',
  ]);
  const plan: Plan = {
    seed,
    engine,
    brokers: (engine === 'local' ? 1 : 2) + Number(hasMoreBrokers),
    writer,
    readers: [...new Set(readers)],
    replicas: random.chance(0.3) ? 2 : 1,
    from: pick(random, ['latest', 'earliest']),
    format: hasSerdes && random.chance(0.15) ? format : 'json',
    security: random.chance(0.2) ? security : 'none',
    partitions: 1 + random.integer(4),
    retentionMs: compacted ? Infinity : pick(random, [7 * DAY, 7 * DAY, 6 * HOUR, 90 * DAY]),
    compacted,
    handlerMs: pick(random, [0, 0, 20, 2 * SECOND]),
    events: EVENTS.filter(() => random.chance(0.4)),
    checksLeaks: random.chance(0.05),
    checksHeap: random.chance(0.1),
    isBusy: random.chance(0.3),
    timerErrorMs: pick(random, [0, 1.9]),
    protocol: pick(random, ['consumer', 'classic']),
    hasSinkBug: random.chance(0.5),
  };
  const checksHeap = plan.checksLeaks && plan.checksHeap;
  // The bug gets a process killed, and the abort listeners of that process would stay on the heap.
  return { ...plan, checksHeap, hasSinkBug: plan.hasSinkBug && !checksHeap };
}

/** Returns a plan that repeats one event, in a system on which that event has an effect. */
export function chooseRepeatingPlan(seed: number): Plan {
  const plan = { ...choosePlan(seed), checksLeaks: false, checksHeap: false };
  const variants: Partial<Plan>[] = [
    { repeatedEvent: 'recreate-topic', security: 'none' },
    { repeatedEvent: 'move-leaders', security: 'none', brokers: Math.max(2, plan.brokers), partitions: 4 },
    { repeatedEvent: 'rotate-credentials', security: 'password' },
    { repeatedEvent: 'rotate-credentials', security: 'password', readers: ['sink'] },
    { repeatedEvent: 'long-stop', security: 'none', readers: ['sink'], retentionMs: 90 * DAY },
  ];
  return { ...plan, ...variants[seed % variants.length] };
}
