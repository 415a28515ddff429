// Metadata of version 2 to version 3, which has no standby.
//
//                     version 2                                  version 3
//   mirror            `definition.standby`, `primary`            `definition.full`, `movedTo`
//                     `failbackBrokers`, `pointMs`               -
//   mirrored topic    `failover: { step, commits }`              `isFailover: true`
//   `standbys`        the nodes that follow this one             -
//   drill             can be `emptied`                           `replaced`, which also refuses clients
//   broker configs    any name that starts with `moldau.`        only those that can be set dynamically
//
// A standby ends as after "moldau mirror failover": its topics are closed, and it is a drill. The mirror then
// aborts their open transactions and makes them writable, as it does after any restart in that state.
import type { Change, Configs, Mirror, MirroredTopic, Notify, Snapshot } from './stored-metadata.ts';
import type { Summary } from './summary.ts';

const OWN_CONFIG = /^(?:listener\.name\.[^.]+\.)?(moldau\..*)$/;
const DYNAMIC_CONFIGS = new Set(['moldau.cluster.deletion.grace.ms', 'moldau.ssl.keystore.key.location']);
const STANDBY_USER_PREFIX = 'moldau-standby-';
/** In the other states, the standby has taken over or has decided to. */
const PASSIVE_STATES = new Set(['following', 'fenced', 'reversing']);

/** A new leader epoch is at least the number of seconds since this time, and skips those of the lost time. */
const EPOCH_ORIGIN_MS = Date.UTC(2020, 0, 1);
const EPOCH_MARGIN = 10_000;
const MAX_LOST_SECONDS = 2 ** 27;
const MAX_EPOCH = 2 ** 31 - 1;

export function convertSnapshot(stored: Snapshot, notify: Notify): Snapshot {
  const { standbys: _, ...snapshot } = stored;
  const broker = Object.entries(snapshot.configs.broker)
    .map(([id, configs]) => [id, dropConfigs(configs, notify)] as const)
    .filter(([, configs]) => Object.keys(configs).length > 0);
  return {
    ...snapshot,
    configs: { ...snapshot.configs, broker: Object.fromEntries(broker) },
    mirrors: snapshot.mirrors!.map(convertMirror),
    mirroredTopics: snapshot.mirroredTopics!.map(([name, topic]) => [name, convertTopic(topic)]),
    drill: convertDrill(snapshot.drill ?? null),
  };
}

export function convertChange(change: Change, notify: Notify): Change {
  if (change.kind === 'owner-changed') return { ...change, drill: convertDrill(change.drill) };
  if (change.kind === 'configs-changed' && change.resource === 'broker')
    return { ...change, configs: dropConfigs(change.configs, notify) };
  if (change.kind !== 'mirrors-changed') return change;
  const { standbys: _, mirrors, topics, ...rest } = change;
  return {
    ...rest,
    ...(mirrors && { mirrors: mirrors.map(([name, mirror]) => [name, mirror && convertMirror(mirror)]) }),
    ...(topics && { topics: topics.map(([name, topic]) => [name, topic && convertTopic(topic)]) }),
  };
}

export function planEndOfStandby(summary: Summary, nowMs: number, notify: Notify): Change[] {
  if (summary.standbys.size > 0)
    notify(
      'This broker had a standby, which no longer follows it. Protect the data with --backup. If the ' +
        'standby has taken over, stop this broker.',
    );
  for (const user of new Set(summary.users.values()))
    if (user.startsWith(STANDBY_USER_PREFIX))
      notify(`The user ${user} of a standby may read everything. Delete it and its ACLs.`);
  if (summary.mirroredTopics.values().some(({ failover }) => failover !== undefined))
    notify('A failover was interrupted. It keeps all copied records, and aborts the open transactions.');
  const standby = summary.mirrors
    .values()
    .find(({ definition, state }) => definition.standby === true && PASSIVE_STATES.has(state));
  if (standby === undefined) return [];
  notify(
    'This broker was a standby. It no longer follows its primary, aborts the transactions that were open, ' +
      'and is a drill. If it replaces the primary, run "moldau takeover".',
  );
  return planFailover(summary, standby, Math.floor(nowMs));
}

function planFailover(summary: Summary, standby: Mirror, nowMs: number): Change[] {
  const topics = [...summary.mirroredTopics].filter(
    ([, { mirror, isClosing }]) => mirror === standby.name && !isClosing,
  );
  // The primary can have used later epochs for records that this node lacks.
  const raised = topics.flatMap(([topic, { sinceMs }]) => {
    const lostSeconds = Math.ceil((nowMs - Math.max(sinceMs, standby.completeAsOfMs)) / 1000);
    const skipped = EPOCH_MARGIN + Math.min(Math.max(0, lostSeconds), MAX_LOST_SECONDS);
    const floor = Math.floor((nowMs - EPOCH_ORIGIN_MS) / 1000);
    return summary.partitions.get(topic)!.map((state, partition): Change => {
      const leaderEpoch = Math.min(Math.max(floor, state.leaderEpoch + skipped), MAX_EPOCH);
      return { kind: 'partition-changed', topic, partition, state: { ...state, leaderEpoch } };
    });
  });
  const { movedTo: _, coordinators: __, switchId: ___, ...mirror } = convertMirror(standby);
  const hasTopics = summary.mirroredTopics.values().some((topic) => topic.mirror === standby.name);
  const state = hasTopics ? 'failing-over' : 'failed-over';
  // Real producers still know the address of a former primary.
  const wasPrimary = standby.state !== 'following' || standby.primary !== undefined;
  return [
    ...raised,
    {
      kind: 'mirrors-changed',
      mirrors: [[standby.name, { ...mirror, state, encryptedSource: '', tookOverAtMs: nowMs }]],
      topics: topics.map(([name, topic]) => [name, { ...topic, isClosing: true, isFailover: true }]),
      lastFailoverMs: nowMs,
    },
    { kind: 'owner-changed', epoch: summary.ownerEpoch, drill: wasPrimary ? 'replaced' : 'copied' },
  ];
}

function convertMirror(stored: Mirror): Mirror {
  const { primary, failbackBrokers: _, pointMs: __, ...mirror } = stored;
  const { standby = false, ...definition } = mirror.definition;
  return {
    ...mirror,
    definition: { full: standby, ...definition },
    ...(primary !== undefined && { movedTo: primary }),
    // A standby kept its credentials for the failback.
    ...(mirror.state === 'failed-over' && { encryptedSource: '' }),
  };
}

const convertTopic = ({ failover, ...topic }: MirroredTopic): MirroredTopic =>
  failover === undefined ? topic : { ...topic, isFailover: true };

const convertDrill = (drill: string | null): string | null => (drill === 'emptied' ? 'replaced' : drill);

/** Any later AlterConfigs request for the broker would fail because of such a config. */
function dropConfigs<Value>(configs: Configs<Value>, notify: Notify): Configs<Value> {
  const kept = Object.entries(configs).filter(([name, value]) => {
    const ownName = OWN_CONFIG.exec(name)?.[1];
    if (ownName === undefined || DYNAMIC_CONFIGS.has(ownName)) return true;
    // The value can be a secret.
    if (value !== null && name !== 'moldau.drill')
      notify(`Dropped the stored broker config ${name}, which does not exist or cannot be set dynamically.`);
    return false;
  });
  return Object.fromEntries(kept);
}
