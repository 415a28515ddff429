// Metadata of version 1 to version 2.
//
//                     version 1                                  version 2
//   snapshot          lacks the fields of later features         has every field
//   feature levels    can lack the newer group protocols         has them, unless they were turned off
//   credential        can lack `createdVersion`                  has it
//   drill             the broker config `moldau.drill`           the change `owner-changed`
import type { Change, Credential, Notify, Snapshot } from './stored-metadata.ts';
import type { Summary } from './summary.ts';

const EMPTY_FIELDS = {
  runs: 0,
  clientQuotas: [],
  acls: [],
  startupUsers: [],
  staticOverrides: [],
  delegationTokens: [],
  topicKeys: [],
  logouts: [],
  mirrors: [],
  mirroredTopics: [],
  mirroredEntries: [],
  sharedProducerIdsBelow: 0,
  lastFailoverMs: 0,
  deletedTopicIds: [],
  deletedTopicEpochs: [],
};
const FIRST_FEATURES = { 'metadata.version': 30, 'transaction.version': 2 };
const LATER_FEATURES = {
  'group.version': 1,
  'share.version': 2,
  'streams.version': 1,
  'eligible.leader.replicas.version': 1,
};

export function convertSnapshot(snapshot: Snapshot, notify: Notify): Snapshot {
  const { configs, features = FIRST_FEATURES, scramCredentials = [] } = snapshot;
  const hasLaterFeatures = Object.keys(LATER_FEATURES).some((name) => name in features);
  if (!hasLaterFeatures) notify('Enabled consumer groups of KIP-848, share groups and streams groups.');
  return {
    ...EMPTY_FIELDS,
    ...snapshot,
    configs: { clientMetrics: {}, ...configs },
    features: hasLaterFeatures ? features : { ...features, ...LATER_FEATURES },
    scramCredentials: scramCredentials.map(convertCredential),
  };
}

export function convertChange(change: Change): Change {
  if (change.kind !== 'scram-credentials-changed') return change;
  return { ...change, added: change.added.map(convertCredential) };
}

/** The next step drops the config itself. */
export function planDrill({ drillConfigs, ownerEpoch }: Summary, notify: Notify): Change[] {
  if (!drillConfigs.values().some((value) => value.trim().toLowerCase() === 'true')) return [];
  notify('The broker stays a drill, as with moldau.drill=true. To end that, run "moldau takeover".');
  return [{ kind: 'owner-changed', epoch: ownerEpoch, drill: 'restored' }];
}

/** Without a version, a change of the password would look like a new user, and close its connections. */
const convertCredential = (credential: Credential): Credential => ({ createdVersion: 0, ...credential });
