// The table of all `moldau` commands. Each entry has a one-line summary and a function that loads the command
// lazily.

import type { CommandTable } from './command/program.ts';

export const COMMANDS: CommandTable = {
  serve: {
    summary: 'run the broker in the foreground',
    add: async (parent) => (await import('./serve.ts')).addServe(parent),
  },
  topics: {
    summary: 'list, create, change, empty and delete topics',
    aliases: ['topic'],
    commands: {
      list: {
        summary: 'list topics',
        aliases: ['ls'],
        add: async (parent) => (await import('./topics/list.ts')).addTopicsList(parent),
      },
      describe: {
        summary: 'show partitions, replicas, offsets and settings of topics',
        add: async (parent) => (await import('./topics/describe.ts')).addTopicsDescribe(parent),
      },
      create: {
        summary: 'create topics',
        add: async (parent) => (await import('./topics/create.ts')).addTopicsCreate(parent),
      },
      alter: {
        summary: "change topics' settings",
        add: async (parent) => (await import('./topics/alter.ts')).addTopicsAlter(parent),
      },
      delete: {
        summary: 'delete topics with all their records',
        aliases: ['rm'],
        add: async (parent) => (await import('./topics/delete.ts')).addTopicsDelete(parent),
      },
      'add-partitions': {
        summary: 'give a topic more partitions',
        add: async (parent) => (await import('./topics/add-partitions.ts')).addTopicsAddPartitions(parent),
      },
      apply: {
        summary: 'make topics as a YAML file describes them',
        add: async (parent) => (await import('./topics/apply.ts')).addTopicsApply(parent),
      },
      empty: {
        summary: "delete topics' records, keep the topics",
        add: async (parent) => (await import('./topics/empty.ts')).addTopicsEmpty(parent),
      },
      reassign: {
        summary: 'move replicas to other brokers, show moves, end them',
        add: async (parent) => (await import('./topics/reassign.ts')).addTopicsReassign(parent),
      },
      'elect-leaders': {
        summary: 'give partitions their preferred leader back',
        add: async (parent) => (await import('./topics/elect-leaders.ts')).addTopicsElectLeaders(parent),
      },
    },
  },
  produce: {
    summary: 'send records: lines, key:value, JSON, files',
    add: async (parent) => (await import('./produce/produce.ts')).addProduce(parent),
  },
  consume: {
    summary: 'read records, once or as they come',
    add: async (parent) => (await import('./consume/consume.ts')).addConsume(parent),
  },
  groups: {
    summary: 'list groups, watch their lag, move their offsets',
    aliases: ['group'],
    commands: {
      list: {
        summary: 'list groups',
        aliases: ['ls'],
        add: async (parent) => (await import('./groups/list.ts')).addGroupsList(parent),
      },
      describe: {
        summary: 'show state and members of groups',
        add: async (parent) => (await import('./groups/describe.ts')).addGroupsDescribe(parent),
      },
      lag: {
        summary: 'show how far groups are behind; --watch goes on',
        add: async (parent) => (await import('./groups/lag.ts')).addGroupsLag(parent),
      },
      seek: {
        summary: "move a group's committed offsets",
        add: async (parent) => (await import('./groups/seek.ts')).addGroupsSeek(parent),
      },
      delete: {
        summary: 'delete groups with their committed offsets',
        aliases: ['rm'],
        add: async (parent) => (await import('./groups/delete.ts')).addGroupsDelete(parent),
      },
      export: {
        summary: "write a group's committed offsets as CSV for seek --to file",
        add: async (parent) => (await import('./groups/export.ts')).addGroupsExport(parent),
      },
    },
  },
  configs: {
    summary: 'show and change settings of topics, brokers, groups, client metrics',
    aliases: ['config'],
    commands: {
      get: {
        summary: 'show settings',
        aliases: ['describe'],
        add: async (parent) => (await import('./configs/get.ts')).addConfigsGet(parent),
      },
      set: {
        summary: 'change settings',
        add: async (parent) => (await import('./configs/set.ts')).addConfigsSet(parent),
      },
      unset: {
        summary: 'give settings their defaults back',
        add: async (parent) => (await import('./configs/unset.ts')).addConfigsUnset(parent),
      },
    },
  },
  brokers: {
    summary: 'show brokers and what lies on their disks',
    aliases: ['broker'],
    commands: {
      list: {
        summary: 'list brokers',
        aliases: ['ls'],
        add: async (parent) => (await import('./brokers/list.ts')).addBrokersList(parent),
      },
      describe: {
        summary: 'show the APIs and versions of a broker',
        add: async (parent) => (await import('./brokers/describe.ts')).addBrokersDescribe(parent),
      },
      'log-dirs': {
        summary: 'show how much every topic takes on the disks',
        add: async (parent) => (await import('./brokers/log-dirs.ts')).addBrokersLogDirs(parent),
      },
      quorum: {
        summary: "show who keeps the cluster's metadata, and how far they are",
        add: async (parent) => (await import('./brokers/quorum.ts')).addBrokersQuorum(parent),
      },
    },
  },
  cluster: {
    summary: 'show the cluster that several processes make over PostgreSQL and an object store',
    commands: {
      status: {
        summary: 'processes, leases, leaders, rows, objects, cost',
        add: async (parent) => (await import('./cluster/status.ts')).addClusterStatus(parent),
      },
      decommission: {
        summary: 'remove a stopped broker for good',
        add: async (parent) => (await import('./cluster/decommission.ts')).addClusterDecommission(parent),
      },
      repair: {
        summary: 'put a partition with lost objects back into service',
        add: async (parent) => (await import('./cluster/repair.ts')).addClusterRepair(parent),
      },
      verify: {
        summary: 'check that the bucket has every referenced object',
        add: async (parent) => (await import('./cluster/verify.ts')).addClusterVerify(parent),
      },
      takeover: {
        summary: 'make a restored or stale database the owner of the bucket',
        add: async (parent) => (await import('./cluster/takeover.ts')).addClusterTakeover(parent),
      },
    },
  },
  connect: {
    summary: 'bring topics into search engines, files and more',
    commands: {
      run: {
        summary: 'run the connectors of a file in this process',
        add: async (parent) => (await import('./connect/run.ts')).addConnectRun(parent),
      },
      serve: {
        summary: "run a worker with Kafka Connect's REST interface",
        add: async (parent) => (await import('./connect/serve.ts')).addConnectServe(parent),
      },
      apply: {
        summary: 'give the connectors of a file to a running worker',
        add: async (parent) => (await import('./connect/apply.ts')).addConnectApply(parent),
      },
      status: {
        summary: 'show the connectors of a running worker',
        aliases: ['list', 'ls'],
        add: async (parent) => (await import('./connect/status.ts')).addConnectStatus(parent),
      },
      pause: {
        summary: 'pause connectors of a running worker',
        add: async (parent) => (await import('./connect/turn.ts')).addConnectTurn(parent, 'pause'),
      },
      resume: {
        summary: 'let paused or stopped connectors go on',
        add: async (parent) => (await import('./connect/turn.ts')).addConnectTurn(parent, 'resume'),
      },
      stop: {
        summary: 'stop connectors, so that their offsets can be changed',
        add: async (parent) => (await import('./connect/turn.ts')).addConnectTurn(parent, 'stop'),
      },
      restart: {
        summary: 'restart connectors with their tasks',
        add: async (parent) => (await import('./connect/turn.ts')).addConnectTurn(parent, 'restart'),
      },
      delete: {
        summary: 'delete connectors of a running worker',
        add: async (parent) => (await import('./connect/turn.ts')).addConnectTurn(parent, 'delete'),
      },
    },
  },
  transactions: {
    summary: 'list, describe and abort transactions',
    aliases: ['transaction'],
    commands: {
      list: {
        summary: 'list transactions',
        aliases: ['ls'],
        add: async (parent) => (await import('./transactions/list.ts')).addTransactionsList(parent),
      },
      describe: {
        summary: 'show the state of transactions',
        add: async (parent) => (await import('./transactions/describe.ts')).addTransactionsDescribe(parent),
      },
      abort: {
        summary: 'abort a transaction that is open or hangs',
        add: async (parent) => (await import('./transactions/abort.ts')).addTransactionsAbort(parent),
      },
    },
  },
  quotas: {
    summary: 'show and change client quotas',
    aliases: ['quota'],
    commands: {
      list: {
        summary: 'list quotas',
        aliases: ['ls'],
        add: async (parent) => (await import('./quotas/list.ts')).addQuotasList(parent),
      },
      set: {
        summary: 'set or remove quotas of users, client ids, addresses',
        add: async (parent) => (await import('./quotas/set.ts')).addQuotasSet(parent),
      },
    },
  },
  rules: {
    summary: 'say who may do what: list, add, remove and explain access rules',
    aliases: ['rule', 'acls', 'acl'],
    commands: {
      list: {
        summary: 'list access rules',
        aliases: ['ls'],
        add: async (parent) => (await import('./rules/list.ts')).addRulesList(parent),
      },
      add: {
        summary: 'add access rules',
        aliases: ['create'],
        add: async (parent) => (await import('./rules/add.ts')).addRulesAdd(parent),
      },
      remove: {
        summary: 'remove access rules',
        aliases: ['rm', 'delete'],
        add: async (parent) => (await import('./rules/remove.ts')).addRulesRemove(parent),
      },
      explain: {
        summary: 'show who may do what, and which rule decides it',
        aliases: ['why'],
        add: async (parent) => (await import('./rules/explain.ts')).addRulesExplain(parent),
      },
    },
  },
  users: {
    summary: 'list, set and remove SCRAM users',
    aliases: ['user'],
    commands: {
      list: {
        summary: 'list users that log in with SCRAM',
        aliases: ['ls'],
        add: async (parent) => (await import('./users/list.ts')).addUsersList(parent),
      },
      set: {
        summary: 'add a user, or change the password',
        aliases: ['add', 'create', 'change'],
        add: async (parent) => (await import('./users/set.ts')).addUsersSet(parent),
      },
      remove: {
        summary: 'remove users',
        aliases: ['rm', 'delete'],
        add: async (parent) => (await import('./users/remove.ts')).addUsersRemove(parent),
      },
    },
  },
  tokens: {
    summary: 'make, list, renew and end delegation tokens',
    aliases: ['token'],
    commands: {
      list: {
        summary: 'list delegation tokens',
        aliases: ['ls'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensList(parent),
      },
      create: {
        summary: 'make a delegation token',
        aliases: ['add'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensCreate(parent),
      },
      renew: {
        summary: 'renew a delegation token',
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensRenew(parent),
      },
      end: {
        summary: 'end a delegation token',
        aliases: ['expire', 'rm', 'delete'],
        add: async (parent) => (await import('./tokens/tokens.ts')).addTokensEnd(parent),
      },
    },
  },
  certificates: {
    summary: 'show and renew the certificates of a broker that was started with --secure',
    aliases: ['certificate', 'certs'],
    commands: {
      show: {
        summary: 'show the authority and the certificate of the broker',
        aliases: ['list', 'ls'],
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesShow(parent),
      },
      renew: {
        summary: 'give the broker a new certificate, or one for another host name',
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesRenew(parent),
      },
      client: {
        summary: 'issue a certificate by which a client is known',
        add: async (parent) => (await import('./certificates/certificates.ts')).addCertificatesClient(parent),
      },
    },
  },
  doctor: {
    summary:
      'check the way to every broker: address, DNS, TLS, log-in, clock, versions; or the files of a stopped one',
    add: async (parent) => (await import('./doctor/doctor.ts')).addDoctor(parent),
  },
  trace: {
    summary: 'show what passes between a client and a broker',
    add: async (parent) => (await import('./trace/trace.ts')).addTrace(parent),
  },
  bench: {
    summary: "measure a cluster with the figures of Kafka's own tools",
    commands: {
      produce: {
        summary: 'records and MB per second, latency of acknowledgements',
        add: async (parent) => (await import('./bench/produce.ts')).addBenchProduce(parent),
      },
      consume: {
        summary: 'records and MB per second of reading',
        add: async (parent) => (await import('./bench/consume.ts')).addBenchConsume(parent),
      },
      e2e: {
        summary: 'time from sending a record to having it',
        add: async (parent) => (await import('./bench/e2e.ts')).addBenchE2e(parent),
      },
    },
  },
  profile: {
    summary: 'remember how to connect to clusters',
    aliases: ['profiles'],
    commands: {
      add: {
        summary: 'add a profile, or replace it',
        add: async (parent) => (await import('./profile/add.ts')).addProfileAdd(parent),
      },
      list: {
        summary: 'list profiles',
        aliases: ['ls'],
        add: async (parent) => (await import('./profile/list.ts')).addProfileList(parent),
      },
      show: {
        summary: 'show a profile, without its password',
        add: async (parent) => (await import('./profile/show.ts')).addProfileShow(parent),
      },
      use: {
        summary: 'take this profile where none is named',
        add: async (parent) => (await import('./profile/use.ts')).addProfileUse(parent),
      },
      remove: {
        summary: 'forget a profile',
        aliases: ['rm'],
        add: async (parent) => (await import('./profile/remove.ts')).addProfileRemove(parent),
      },
    },
  },
  adopt: {
    summary: 'copy the topics of a stopped Kafka node into a data folder',
    add: async (parent) => (await import('./adopt.ts')).addAdopt(parent),
  },
  migrate: {
    summary: 'bring everything from a data folder into a cluster, or back',
    add: async (parent) => (await import('./migrate.ts')).addMigrate(parent),
  },
  'dump-log': {
    summary: 'print files of a log, and where they are damaged',
    add: async (parent) => (await import('./dump-log.ts')).addDumpLog(parent),
  },
  completion: {
    summary: 'print a script that completes commands in bash, zsh or fish',
    add: async (parent) => (await import('./completion/completion.ts')).addCompletion(parent),
  },
};
