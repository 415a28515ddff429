// Kafka's general broker configs that Moldau supports: listeners, limits, quotas, authorization and topic
// defaults. To support another config, move it here from ignored-broker-configs.ts and add a description.
import type { ConfigDefinition } from '../config-definition.ts';

export const GENERAL_BROKER_CONFIGS: readonly ConfigDefinition[] = [
  {
    name: 'advertised.listeners',
    type: 'LIST',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The addresses that clients use to reach the first broker, if they differ from the listeners. ' +
      'Additional brokers in the process use the following ports.',
  },
  {
    name: 'allow.everyone.if.no.acl.found',
    type: 'BOOLEAN',
    default: 'false',
    supported: true,
    internal: true,
    dynamic: 'read-only',
    documentation:
      'Whether the authorizer allows all principals to access a resource that has no ACL. As in ' +
      'Kafka, this is an authorizer config.',
  },
  {
    name: 'authorizer.class.name',
    type: 'STRING',
    default: '',
    valid: 'non-null string',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Set it to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce ACLs. If it is ' +
      'empty, all operations are allowed.',
  },
  {
    name: 'auto.create.topics.enable',
    type: 'BOOLEAN',
    default: 'true',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Whether a Metadata request for an unknown topic creates the topic, if the client allows that.',
  },
  {
    name: 'auto.leader.rebalance.enable',
    type: 'BOOLEAN',
    default: 'true',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Whether leadership returns to the preferred leader of a partition when it is available, and ' +
      'whether a new broker receives a share of the leaderships.',
  },
  {
    name: 'broker.id',
    type: 'INT',
    default: '-1',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The former name of node.id.',
  },
  {
    name: 'broker.rack',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation: 'The rack that the brokers of this process report to clients.',
  },
  {
    name: 'connections.max.idle.ms',
    type: 'LONG',
    default: '600000',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The time after which an idle connection is closed, in ms. -1 disables the timeout.',
  },
  {
    name: 'controller.listener.names',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'read-only',
    documentation: "The names of Kafka's controller listeners. Moldau ignores these listeners.",
  },
  {
    name: 'controller.quota.window.num',
    type: 'INT',
    default: '11',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The number of windows of controller.quota.window.size.seconds for which an idle client ' +
      'accumulates its controller_mutation_rate as burst.',
  },
  {
    name: 'controller.quota.window.size.seconds',
    type: 'INT',
    default: '1',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The length of one window of the controller_mutation_rate quota, in seconds.',
  },
  {
    name: 'default.replication.factor',
    type: 'INT',
    default: '1',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The replication factor of topics that are created without one. It is capped at the number of brokers.',
  },
  {
    name: 'delete.topic.enable',
    type: 'BOOLEAN',
    default: 'true',
    supported: true,
    dynamic: 'read-only',
    documentation: 'Whether DeleteTopics requests are allowed.',
  },
  {
    name: 'fetch.max.bytes',
    type: 'INT',
    default: '57671680',
    valid: '[1024,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      "The maximum size of a Fetch response, in bytes, regardless of the client's limit. The first " +
      'batch is returned even if it is larger.',
  },
  {
    name: 'listener.security.protocol.map',
    type: 'STRING',
    default: 'SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The security protocol of each listener, as NAME:PROTOCOL. The protocols are PLAINTEXT, SSL, ' +
      'SASL_PLAINTEXT and SASL_SSL.',
  },
  {
    name: 'listeners',
    type: 'LIST',
    default: 'PLAINTEXT://:9092',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The listeners of the first broker, each as NAME://host:port. The --listen flag overrides the ' +
      'first listener. Additional brokers in the process use the following ports.',
  },
  {
    name: 'log.dir',
    type: 'LIST',
    default: './data',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The data directory, if log.dirs is not set. The --data flag overrides it.',
  },
  {
    name: 'log.dirs',
    type: 'LIST',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation: 'The data directory. Only one is supported. The --data flag overrides it.',
  },
  {
    name: 'max.connections',
    type: 'INT',
    default: '2147483647',
    valid: '[0,...]',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The maximum number of connections to one broker. Further connections are closed immediately. ' +
      'To limit one listener, set listener.name.NAME.max.connections.',
  },
  {
    name: 'max.connections.per.ip',
    type: 'INT',
    default: '2147483647',
    valid: '[0,...]',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The maximum number of connections to one broker from one IP address. Further connections are ' +
      'closed immediately.',
  },
  {
    name: 'max.incremental.fetch.session.cache.slots',
    type: 'INT',
    default: '1000',
    valid: '[0,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The maximum number of incremental fetch sessions (KIP-227). Further clients fetch without a session.',
  },
  {
    name: 'max.request.partition.size.limit',
    type: 'INT',
    default: '2000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum number of partitions in a DescribeTopicPartitions response.',
  },
  {
    name: 'min.insync.replicas',
    type: 'INT',
    default: '1',
    valid: '[1,...]',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The minimum number of replicas that a partition needs for acks=all to succeed. Replicas share ' +
      'their data, so they are always in sync, even while their brokers are unavailable.',
  },
  {
    name: 'node.id',
    type: 'INT',
    default: '0',
    valid: '[0,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The id of the first broker in this process. Additional brokers use the following ids.',
  },
  {
    name: 'num.partitions',
    type: 'INT',
    default: '1',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The number of partitions of topics that are created without a partition count.',
  },
  {
    name: 'queued.max.request.bytes',
    type: 'LONG',
    default: '-1',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The maximum total size of the requests that the process buffers, in bytes. At the limit, the ' +
      'broker stops reading from sockets. -1 means three eighths of moldau.memory.max.bytes.',
  },
  {
    name: 'quota.window.num',
    type: 'INT',
    default: '11',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The number of windows of quota.window.size.seconds over which client rates are measured.',
  },
  {
    name: 'quota.window.size.seconds',
    type: 'INT',
    default: '1',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The length of one window for measuring client rates, in seconds.',
  },
  {
    name: 'socket.request.max.bytes',
    type: 'INT',
    default: '104857600',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The maximum size of a request, in bytes. The broker closes a connection that sends a larger one.',
  },
  {
    name: 'super.users',
    type: 'STRING',
    default: '',
    supported: true,
    internal: true,
    dynamic: 'read-only',
    documentation:
      'The principals that the authorizer allows to do everything, as User:name separated by ' +
      'semicolons. As in Kafka, this is an authorizer config.',
  },
  {
    name: 'telemetry.max.bytes',
    type: 'INT',
    default: '1048576',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The maximum size of the metrics that a client may push in one request, in bytes as sent (KIP-714).',
  },
  {
    name: 'unclean.leader.election.enable',
    type: 'BOOLEAN',
    default: 'false',
    supported: true,
    dynamic: 'cluster-wide',
    documentation: 'Makes no difference in Moldau, because every replica has all acknowledged records.',
  },
];
