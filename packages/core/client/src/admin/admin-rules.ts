// The rules for the arguments of every admin method. See `OptionRules` in @moldau/primitives.
//
// An argument is `opaque` if it has no optional field, such as `{ topic, partition }`. It cannot hide a
// misspelled option, and applications pass records and the results of other calls in its place.

import { OFFSET_RULES } from '../record.ts';

const CALL = { signal: true, timeout: 'duration' } as const;

const ACL = {
  resourceType: true,
  resourceName: true,
  pattern: true,
  principal: true,
  host: true,
  operation: true,
  permission: true,
} as const;

/** `createAdmin()` compares the rules with the types of the methods. */
export const ADMIN_RULES = {
  topics: {
    list: [{ ...CALL, internal: 'boolean' }],
    describe: ['opaque', { ...CALL, pageSize: true, authorizedOperations: 'boolean' }],
    create: [
      { topic: 'opaque', partitions: true, replicationFactor: true, assignments: true, configs: true },
      { ...CALL, validateOnly: 'boolean' },
    ],
    delete: ['opaque', { ...CALL, purge: 'boolean' }],
    listDeleted: [CALL],
    undelete: ['opaque', CALL],
    addPartitions: [
      { topic: 'opaque', total: true, assignments: true },
      { ...CALL, validateOnly: 'boolean' },
    ],
    deleteRecords: ['opaque', CALL],
    empty: ['opaque', CALL],
    apply: [
      {
        topic: true,
        partitions: true,
        replicationFactor: true,
        configs: true,
        removeOtherConfigs: 'boolean',
        absent: 'boolean',
      },
      { ...CALL, dryRun: 'boolean' },
    ],
  },
  configs: {
    describe: [
      { type: true, name: true },
      { ...CALL, names: true, synonyms: 'boolean', documentation: 'boolean' },
    ],
    alter: [
      { type: true, name: true, set: true, remove: true, append: true, subtract: true },
      { ...CALL, validateOnly: 'boolean' },
    ],
    listResources: [{ ...CALL, types: true }],
  },
  groups: {
    list: [{ ...CALL, states: true, types: true, protocolTypes: true }],
    describe: [true, { ...CALL, authorizedOperations: 'boolean', userData: 'boolean' }],
    delete: [true, CALL],
    committed: [true, { ...CALL, partitions: 'opaque', requireStable: 'boolean' }],
    lag: [true, { ...CALL, isolation: true, topics: true }],
    seek: [
      true,
      { time: true, ago: 'duration', offset: true, shift: true, offsets: 'opaque', group: 'ignored' },
      { ...CALL, topics: 'opaque', dryRun: 'boolean' },
    ],
    alterOffsets: [true, OFFSET_RULES, CALL],
    deleteOffsets: [true, 'opaque', CALL],
    removeMembers: [true, 'opaque', { ...CALL, reason: true }],
    export: [true, { ...CALL, partitions: 'opaque', requireStable: 'boolean' }],
  },
  offsets: {
    list: ['opaque', { ...CALL, isolation: true }],
  },
  quotas: {
    describe: [
      {
        user: { any: 'boolean' },
        'client-id': { any: 'boolean' },
        ip: { any: 'boolean' },
        strict: 'boolean',
      },
      CALL,
    ],
    alter: [
      { entity: { user: true, 'client-id': true, ip: true }, set: true, remove: true },
      { ...CALL, validateOnly: 'boolean' },
    ],
  },
  acls: {
    list: [ACL, CALL],
    create: [ACL, CALL],
    delete: [ACL, CALL],
  },
  users: {
    list: [CALL],
    describe: [true, CALL],
    set: [
      {
        user: true,
        password: true,
        mechanism: true,
        iterations: true,
        keepStaticPassword: 'boolean',
        credentials: 'ignored',
      },
      CALL,
    ],
    delete: [{ user: true, mechanism: true, keepStaticPassword: 'boolean', credentials: 'ignored' }, CALL],
  },
  transactions: {
    list: [{ ...CALL, states: true, producerIds: true, runningLongerThan: 'duration', pattern: true }],
    describe: [true, CALL],
    describeProducers: ['opaque', { ...CALL, broker: true }],
    fence: [true, CALL],
    abort: ['opaque', CALL],
    findHanging: [{ ...CALL, topics: true, olderThan: 'duration' }],
  },
  reassignments: {
    alter: ['opaque', { ...CALL, allowReplicationFactorChange: 'boolean' }],
    list: [{ ...CALL, partitions: 'opaque' }],
    electLeaders: [true, 'opaque', CALL],
  },
  logDirs: {
    describe: [true, { ...CALL, partitions: 'opaque' }],
    move: ['opaque', CALL],
  },
  cluster: {
    describe: [{ ...CALL, fenced: 'boolean', authorizedOperations: 'boolean' }],
    features: [{ ...CALL, broker: true }],
    updateFeatures: [
      { name: true, level: true, as: true, supported: 'ignored' },
      { ...CALL, validateOnly: 'boolean' },
    ],
    unregisterBroker: [true, CALL],
    unregisterController: [true, CALL],
  },
  quorum: {
    describe: [CALL],
    addVoter: ['opaque', { ...CALL, clusterId: true }],
    removeVoter: ['opaque', { ...CALL, clusterId: true }],
  },
  tokens: {
    create: [{ ...CALL, renewers: true, maxLifetime: 'duration', owner: true }],
    renew: [true, { ...CALL, for: 'duration' }],
    expire: [true, { ...CALL, in: 'duration' }],
    list: [{ ...CALL, owners: true }],
  },
  shareGroups: {
    offsets: [true, CALL],
    alterOffsets: [true, 'opaque', CALL],
    deleteOffsets: [true, true, CALL],
    backlog: [true, true, CALL],
    purge: [true, true, CALL],
  },
} as const;
