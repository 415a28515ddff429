// The table of all `moldau` commands. Each entry has a one-line summary and a function that loads the command
// lazily.

import type { CommandTable } from './command/program.ts';
import { SECURITY_COMMANDS } from './security-commands.ts';

export const COMMANDS: CommandTable = {
  init: {
    summary: 'create a project with a moldau.yaml, a service and a test',
    add: async (parent) => (await import('./init/init.ts')).addInit(parent),
  },
  dev: {
    summary: 'run a project locally, and apply moldau.yaml whenever it changes',
    add: async (parent) => (await import('./dev/dev.ts')).addDev(parent),
  },
  serve: {
    summary: 'run the broker in the foreground',
    add: async (parent) => (await import('./serve/serve.ts')).addServe(parent),
  },
  apply: {
    summary: 'make a cluster match a project file',
    add: async (parent) => (await import('./project/apply.ts')).addApply(parent),
  },
  export: {
    summary: 'print the project file for a cluster',
    add: async (parent) => (await import('./project/export.ts')).addExport(parent),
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
        summary: 'show the partitions, replicas, offsets and configs of topics',
        add: async (parent) => (await import('./topics/describe.ts')).addTopicsDescribe(parent),
      },
      create: {
        summary: 'create topics',
        add: async (parent) => (await import('./topics/create.ts')).addTopicsCreate(parent),
      },
      alter: {
        summary: 'change topic configs',
        add: async (parent) => (await import('./topics/alter.ts')).addTopicsAlter(parent),
      },
      delete: {
        summary: 'delete topics and all their records',
        aliases: ['rm'],
        add: async (parent) => (await import('./topics/delete.ts')).addTopicsDelete(parent),
      },
      undelete: {
        summary: 'bring back a deleted topic',
        add: async (parent) => (await import('./topics/undelete.ts')).addTopicsUndelete(parent),
      },
      'add-partitions': {
        summary: 'add partitions to a topic',
        add: async (parent) => (await import('./topics/add-partitions.ts')).addTopicsAddPartitions(parent),
      },
      empty: {
        summary: 'delete all records but keep the topics',
        add: async (parent) => (await import('./topics/empty.ts')).addTopicsEmpty(parent),
      },
      'delete-records': {
        summary: 'delete the oldest records of a partition',
        add: async (parent) => (await import('./topics/delete-records.ts')).addTopicsDeleteRecords(parent),
      },
      reassign: {
        summary: 'start, list or cancel partition reassignments',
        add: async (parent) => (await import('./topics/reassign.ts')).addTopicsReassign(parent),
      },
      'elect-leaders': {
        summary: 'run a preferred leader election',
        add: async (parent) => (await import('./topics/elect-leaders.ts')).addTopicsElectLeaders(parent),
      },
    },
  },
  produce: {
    summary: 'produce records from lines, key:value pairs, JSON or files',
    add: async (parent) => (await import('./produce/produce.ts')).addProduce(parent),
  },
  consume: {
    summary: 'consume records, up to the end or continuously',
    add: async (parent) => (await import('./consume/consume.ts')).addConsume(parent),
  },
  sql: {
    summary: 'query topics with SQL, once or at a prompt',
    add: async (parent) => (await import('./sql/sql.ts')).addSql(parent),
  },
  forget: {
    summary: "erase a key's records from archives and search indexes",
    add: async (parent) => (await import('./forget/forget.ts')).addForget(parent),
  },
  groups: {
    summary: 'list groups, watch their lag, reset their offsets',
    aliases: ['group'],
    commands: {
      list: {
        summary: 'list groups',
        aliases: ['ls'],
        add: async (parent) => (await import('./groups/list.ts')).addGroupsList(parent),
      },
      describe: {
        summary: 'show the state and members of groups',
        add: async (parent) => (await import('./groups/describe.ts')).addGroupsDescribe(parent),
      },
      lag: {
        summary: 'show consumer lag; --watch keeps refreshing',
        add: async (parent) => (await import('./groups/lag.ts')).addGroupsLag(parent),
      },
      seek: {
        summary: "reset a group's committed offsets",
        add: async (parent) => (await import('./groups/seek.ts')).addGroupsSeek(parent),
      },
      delete: {
        summary: 'delete groups and their committed offsets',
        aliases: ['rm'],
        add: async (parent) => (await import('./groups/delete.ts')).addGroupsDelete(parent),
      },
      export: {
        summary: 'export a group\'s committed offsets as CSV, for "seek --to file"',
        add: async (parent) => (await import('./groups/export.ts')).addGroupsExport(parent),
      },
    },
  },
  queues: {
    summary: 'show and control queues and their jobs',
    aliases: ['queue'],
    commands: {
      list: {
        summary: 'show waiting, running, scheduled and dead jobs',
        aliases: ['ls'],
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesList(parent),
      },
      find: {
        summary: 'show a job by its id or key',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesFind(parent),
      },
      dead: {
        summary: 'show the dead jobs and their errors',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesDead(parent),
      },
      pause: {
        summary: 'stop delivering jobs',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesPause(parent, 'pause'),
      },
      resume: {
        summary: 'deliver jobs again',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesPause(parent, 'resume'),
      },
      purge: {
        summary: 'discard the waiting or the dead jobs',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesPurge(parent),
      },
      cancel: {
        summary: 'cancel a waiting or delayed job',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesCancel(parent),
      },
      retry: {
        summary: 'give a dead job new attempts',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesRetry(parent),
      },
      redrive: {
        summary: 'give all dead jobs new attempts',
        add: async (parent) => (await import('./jobs/queues.ts')).addQueuesRedrive(parent),
      },
    },
  },
  schedules: {
    summary: 'list, cancel and deliver scheduled records',
    commands: {
      list: {
        summary: 'list scheduled records',
        aliases: ['ls'],
        add: async (parent) => (await import('./jobs/schedules.ts')).addSchedulesList(parent),
      },
      cancel: {
        summary: 'cancel a schedule',
        add: async (parent) => (await import('./jobs/schedules.ts')).addSchedulesCancel(parent),
      },
      deliver: {
        summary: 'deliver a scheduled record now',
        add: async (parent) => (await import('./jobs/schedules.ts')).addSchedulesDeliver(parent),
      },
    },
  },
  scheduler: {
    summary: 'deliver scheduled records on any Kafka cluster',
    add: async (parent) => (await import('./jobs/scheduler.ts')).addScheduler(parent),
  },
  move: {
    summary: 'move a running node to a cluster or to another machine, without loss',
    commands: {
      token: {
        summary: 'print the token that a new target needs',
        add: async (parent) => (await import('./mirror/move.ts')).addMoveToken(parent),
      },
      switch: {
        summary: 'make the target serve the clients',
        add: async (parent) => (await import('./mirror/move.ts')).addMoveSwitch(parent),
      },
      revoke: {
        summary: 'delete the tokens and the users of moves',
        add: async (parent) => (await import('./mirror/move.ts')).addMoveRevoke(parent),
      },
    },
  },
  mirror: {
    summary: 'copy another cluster with the same offsets, and switch over from it',
    aliases: ['mirrors'],
    commands: {
      create: {
        summary: 'copy topics from another cluster, with the same offsets',
        add: async (parent) => (await import('./mirror/define.ts')).addMirrorCreate(parent),
      },
      update: {
        summary: 'change the source, the patterns or the rate limit of a mirror',
        add: async (parent) => (await import('./mirror/define.ts')).addMirrorUpdate(parent),
      },
      status: {
        summary: 'show the lag and the problems of mirrors',
        aliases: ['list', 'ls'],
        add: async (parent) => (await import('./mirror/status.ts')).addMirrorStatus(parent),
      },
      promote: {
        summary: 'finish copying from a stopped source, and make the topics writable',
        add: async (parent) => (await import('./mirror/cut-over.ts')).addMirrorPromote(parent),
      },
      failover: {
        summary: 'make the topics writable without the source',
        add: async (parent) => (await import('./mirror/cut-over.ts')).addMirrorFailover(parent),
      },
      delete: {
        summary: 'remove a mirror that has no read-only topics',
        add: async (parent) => (await import('./mirror/cut-over.ts')).addMirrorDelete(parent),
      },
      'delete-copy': {
        summary: "delete this cluster's copy of a topic, to copy it again",
        add: async (parent) => (await import('./mirror/cut-over.ts')).addMirrorDeleteCopy(parent),
      },
    },
  },
  streams: {
    summary: 'describe and reset stream processing applications',
    commands: {
      describe: {
        summary: 'show the topics, stores and instances of an application',
        add: async (parent) => (await import('./streams/streams.ts')).addStreamsDescribe(parent),
      },
      reset: {
        summary: 'delete the offsets and the state of a stopped application',
        add: async (parent) => (await import('./streams/streams.ts')).addStreamsReset(parent),
      },
    },
  },
  schemas: {
    summary: 'register, check, compare and delete schemas, and generate TypeScript types',
    aliases: ['schema'],
    commands: {
      list: {
        summary: 'list subjects',
        aliases: ['ls'],
        add: async (parent) => (await import('./schemas/list.ts')).addSchemasList(parent),
      },
      versions: {
        summary: 'list the versions of a subject',
        add: async (parent) => (await import('./schemas/list.ts')).addSchemasVersions(parent),
      },
      get: {
        summary: 'print a schema',
        aliases: ['describe', 'show'],
        add: async (parent) => (await import('./schemas/get.ts')).addSchemasGet(parent),
      },
      register: {
        summary: 'register a schema file as a new version',
        aliases: ['create', 'add'],
        add: async (parent) => (await import('./schemas/register.ts')).addSchemasRegister(parent),
      },
      check: {
        summary: 'check that a schema file is compatible, without registering it',
        add: async (parent) => (await import('./schemas/register.ts')).addSchemasCheck(parent),
      },
      diff: {
        summary: 'compare two versions, or a file with a version',
        add: async (parent) => (await import('./schemas/diff.ts')).addSchemasDiff(parent),
      },
      delete: {
        summary: 'delete subjects or versions',
        aliases: ['rm'],
        add: async (parent) => (await import('./schemas/delete.ts')).addSchemasDelete(parent),
      },
      compatibility: {
        summary: 'show or change the compatibility level and policy',
        add: async (parent) => (await import('./schemas/compatibility.ts')).addSchemasCompatibility(parent),
      },
      types: {
        summary: 'generate TypeScript types',
        add: async (parent) => (await import('./schemas/types.ts')).addSchemasTypes(parent),
      },
    },
  },
  configs: {
    summary: 'show and change the configs of topics, brokers, groups and client metrics',
    aliases: ['config'],
    commands: {
      get: {
        summary: 'show configs',
        aliases: ['describe'],
        add: async (parent) => (await import('./configs/get.ts')).addConfigsGet(parent),
      },
      set: {
        summary: 'change configs',
        add: async (parent) => (await import('./configs/set.ts')).addConfigsSet(parent),
      },
      unset: {
        summary: 'reset configs to their defaults',
        add: async (parent) => (await import('./configs/unset.ts')).addConfigsUnset(parent),
      },
    },
  },
  brokers: {
    summary: 'show brokers and their disk usage',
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
        summary: 'show disk usage per topic',
        add: async (parent) => (await import('./brokers/log-dirs.ts')).addBrokersLogDirs(parent),
      },
      quorum: {
        summary: 'show the metadata quorum and the lag of its members',
        add: async (parent) => (await import('./brokers/quorum.ts')).addBrokersQuorum(parent),
      },
    },
  },
  cluster: {
    summary: 'inspect and repair the storage of a cluster',
    commands: {
      status: {
        summary: 'show processes, leases, leaders, storage usage and cost',
        add: async (parent) => (await import('./cluster/status.ts')).addClusterStatus(parent),
      },
      decommission: {
        summary: 'permanently remove a stopped broker',
        add: async (parent) => (await import('./cluster/decommission.ts')).addClusterDecommission(parent),
      },
      repair: {
        summary: 'bring a partition with lost objects back online',
        add: async (parent) => (await import('./cluster/repair.ts')).addClusterRepair(parent),
      },
      verify: {
        summary: 'check that the bucket has every referenced object',
        add: async (parent) => (await import('./cluster/verify.ts')).addClusterVerify(parent),
      },
      identity: {
        summary: "show or reset the cluster's CA and keys",
        add: async (parent) => (await import('./cluster/identity.ts')).addClusterIdentity(parent),
      },
    },
  },
  archive: {
    summary: 'restore records from the archive of a topic, or import files',
    commands: {
      restore: {
        summary: 'copy a period of an archive into a new topic',
        add: async (parent) => (await import('./archive/restore.ts')).addArchiveRestore(parent),
      },
      import: {
        summary: 'add the records of exported files to an archive',
        add: async (parent) => (await import('./archive/import.ts')).addArchiveImport(parent),
      },
    },
  },
  cdc: {
    summary: 'copy PostgreSQL tables into topics, and follow their changes',
    add: async (parent) => {
      const cdc = (await import('./connect/cdc.ts')).addCdc(parent);
      (await import('./connect/cdc-inspect.ts')).addCdcInspect(cdc);
    },
  },
  connect: {
    summary: 'run and manage connectors for search engines, files and more',
    commands: {
      serve: {
        summary: 'run a worker that serves the Kafka Connect REST API',
        add: async (parent) => (await import('./connect/serve.ts')).addConnectServe(parent),
      },
      status: {
        summary: 'show the connectors of a running worker',
        aliases: ['list', 'ls'],
        add: async (parent) => (await import('./connect/status.ts')).addConnectStatus(parent),
      },
      pause: {
        summary: 'pause connectors of a running worker',
        add: async (parent) => (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'pause'),
      },
      resume: {
        summary: 'resume paused or stopped connectors',
        add: async (parent) => (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'resume'),
      },
      'accept-gaps': {
        summary: 'accept that a destination lacks records',
        add: async (parent) => (await import('./connect/sink-gaps.ts')).addConnectAcceptGaps(parent),
      },
      release: {
        summary: 'stop retention from waiting for a removed sink',
        add: async (parent) => (await import('./connect/sink-gaps.ts')).addConnectRelease(parent),
      },
      stop: {
        summary: 'stop connectors, so that their offsets can be changed',
        add: async (parent) => (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'stop'),
      },
      reset: {
        summary: 'let connectors copy their data again',
        add: async (parent) => (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'reset'),
      },
      restart: {
        summary: 'restart connectors and their tasks',
        add: async (parent) =>
          (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'restart'),
      },
      delete: {
        summary: 'delete connectors of a running worker',
        add: async (parent) => (await import('./connect/lifecycle.ts')).addConnectLifecycle(parent, 'delete'),
      },
    },
  },
  registry: {
    summary: 'run a schema registry for any Kafka cluster',
    commands: {
      serve: {
        summary: "serve Confluent's schema registry API, with the schemas in a topic",
        add: async (parent) => (await import('./registry/serve.ts')).addRegistryServe(parent),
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
        summary: 'abort an open or hanging transaction',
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
        summary: 'set or remove quotas for users, client ids and IP addresses',
        add: async (parent) => (await import('./quotas/set.ts')).addQuotasSet(parent),
      },
    },
  },
  ...SECURITY_COMMANDS,
  console: {
    summary: 'serve the web console and the HTTP API for any Kafka cluster',
    add: async (parent) => (await import('./console/console-command.ts')).addConsole(parent),
  },
  health: {
    summary: 'check that a broker is alive or ready, for container health checks',
    add: async (parent) => (await import('./health.ts')).addHealth(parent),
  },
  doctor: {
    summary:
      'diagnose broker connections (address, DNS, TLS, authentication, clock, versions) or a stopped ' +
      "broker's files",
    add: async (parent) => (await import('./doctor/doctor.ts')).addDoctor(parent),
  },
  trace: {
    summary: 'show the requests and responses between a client and a broker',
    add: async (parent) => (await import('./trace/trace.ts')).addTrace(parent),
  },
  bench: {
    summary: "benchmark a cluster, with the same metrics as Kafka's perf-test tools",
    commands: {
      produce: {
        summary: 'measure produce throughput and acknowledgement latency',
        add: async (parent) => (await import('./bench/produce.ts')).addBenchProduce(parent),
      },
      consume: {
        summary: 'measure consume throughput',
        add: async (parent) => (await import('./bench/consume.ts')).addBenchConsume(parent),
      },
      e2e: {
        summary: 'measure end-to-end latency',
        add: async (parent) => (await import('./bench/e2e.ts')).addBenchE2e(parent),
      },
    },
  },
  profile: {
    summary: 'manage saved connection profiles',
    aliases: ['profiles'],
    commands: {
      add: {
        summary: 'add or replace a profile',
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
        summary: 'set the default profile',
        add: async (parent) => (await import('./profile/use.ts')).addProfileUse(parent),
      },
      remove: {
        summary: 'remove a profile',
        aliases: ['rm'],
        add: async (parent) => (await import('./profile/remove.ts')).addProfileRemove(parent),
      },
    },
  },
  adopt: {
    summary: 'copy the topics of a stopped Kafka node into a data directory',
    add: async (parent) => (await import('./adopt.ts')).addAdopt(parent),
  },
  backup: {
    summary: 'inspect the continuous backup of a single node',
    commands: {
      list: {
        summary: 'show the times that can be restored',
        aliases: ['ls'],
        add: async (parent) => (await import('./backup/inspect.ts')).addBackupList(parent),
      },
      verify: {
        summary: 'download and check all objects',
        add: async (parent) => (await import('./backup/inspect.ts')).addBackupVerify(parent),
      },
    },
  },
  restore: {
    summary: 'build a data directory from the continuous backup of a single node',
    add: async (parent) => (await import('./backup/restore.ts')).addRestore(parent),
  },
  takeover: {
    summary: 'make a restored node or a copy the real one',
    add: async (parent) => (await import('./takeover.ts')).addTakeover(parent),
  },
  'dump-log': {
    summary: 'print the contents of log files and report corruption',
    add: async (parent) => (await import('./dump-log.ts')).addDumpLog(parent),
  },
  'kafka-tool': {
    summary: "run a command line of Kafka's scripts, such as kafka-topics.sh --list",
    add: async (parent) => (await import('./container/tools/kafka-tool.ts')).addKafkaTool(parent, COMMANDS),
  },
  completion: {
    summary: 'print a shell completion script for bash, zsh or fish',
    add: async (parent) => (await import('./completion/completion.ts')).addCompletion(parent, COMMANDS),
  },
};
