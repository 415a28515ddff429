// Kafka's broker configs for authentication and connection limits. The SASL configs can be set for one
// listener with the prefix `listener.name.NAME.`.
import type { SettingDefinition } from '../setting.ts';

export const HONOURED_SECURITY_SETTINGS: readonly SettingDefinition[] = [
  {
    name: 'config.providers',
    type: 'LIST',
    default: '',
    honoured: true,
    dynamic: 'cluster-wide',
    documentation:
      'Names of the providers (env, file, directory) that resolve placeholders in broker configs. Unlike in Kafka, it can be set only in the static config.',
  },
  {
    name: 'connection.failed.authentication.delay.ms',
    type: 'INT',
    default: '100',
    valid: '[0,...]',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'How long somebody who could not log in waits for his answer.',
  },
  {
    name: 'connections.max.reauth.ms',
    type: 'LONG',
    default: '0',
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'A login lasts so long; clients of today log in anew before, on the same connection (KIP-368). 0: as long as the connection. For a listener, and for one mechanism there.',
  },
  {
    name: 'delegation.token.expiry.time.ms',
    type: 'LONG',
    default: '86400000',
    valid: '[1,...]',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'A delegation token has to be renewed so often, or it ends.',
  },
  {
    name: 'delegation.token.max.lifetime.ms',
    type: 'LONG',
    default: '604800000',
    valid: '[1,...]',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'How long a delegation token lasts at most, however often it is renewed.',
  },
  {
    name: 'delegation.token.secret.key',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'What the secrets of delegation tokens are made with, the same for all brokers. Without it there are no tokens; another one ends all that there are.',
  },
  {
    name: 'inter.broker.listener.name',
    type: 'STRING',
    default: null,
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'The listener by which brokers reach each other; without it, one of security.inter.broker.protocol, or the first.',
  },
  {
    name: 'max.connection.creation.rate',
    type: 'INT',
    default: '2147483647',
    valid: '[0,...]',
    honoured: true,
    dynamic: 'cluster-wide',
    documentation:
      'New connections of a broker in a second; more wait before they are served. Also for one listener.',
  },
  {
    name: 'max.connections.per.ip.overrides',
    type: 'STRING',
    default: '',
    honoured: true,
    dynamic: 'cluster-wide',
    documentation:
      'max.connections.per.ip for single addresses, as address:number, separated by commas. Addresses, not names.',
  },
  {
    name: 'sasl.enabled.mechanisms',
    type: 'LIST',
    default: 'GSSAPI',
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'How clients may log in at a listener whose protocol begins with SASL_: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER. This broker has no GSSAPI (Kerberos), so it has to be set.',
  },
  {
    name: 'sasl.jaas.config',
    type: 'PASSWORD',
    default: null,
    honoured: true,
    dynamic: 'per-broker',
    documentation:
      'Users and passwords for PLAIN, as user_NAME="PASSWORD" of the PlainLoginModule. Without them, users that were made for SCRAM log in by PLAIN, too.',
  },
  {
    name: 'sasl.oauthbearer.allow.unverified.audience',
    type: 'BOOLEAN',
    default: 'false',
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'Allows OAUTHBEARER without sasl.oauthbearer.expected.audience. The broker then accepts a JWT with any audience.',
  },
  {
    name: 'sasl.oauthbearer.allow.unverified.issuer',
    type: 'BOOLEAN',
    default: 'false',
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'Allows OAUTHBEARER without sasl.oauthbearer.expected.issuer. The broker then accepts a JWT with any issuer.',
  },
  {
    name: 'sasl.oauthbearer.clock.skew.seconds',
    type: 'INT',
    default: '30',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'How far the clock of whoever signs tokens may be from that of the broker.',
  },
  {
    name: 'sasl.oauthbearer.expected.audience',
    type: 'LIST',
    default: '',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'For whom a token of OAUTHBEARER has to be made; one of these is enough.',
  },
  {
    name: 'sasl.oauthbearer.expected.issuer',
    type: 'STRING',
    default: null,
    honoured: true,
    dynamic: 'read-only',
    documentation: 'Who has to have made a token of OAUTHBEARER.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.refresh.ms',
    type: 'LONG',
    default: '3600000',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'How often the keys that sign tokens are read.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms',
    type: 'LONG',
    default: '10000',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'They are read at most so often, whatever tokens come.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.url',
    type: 'STRING',
    default: null,
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'Where the keys that sign tokens are published (JWKS), as https:// or file://. OAUTHBEARER needs it: tokens that nobody has signed are not taken.',
  },
  {
    name: 'sasl.oauthbearer.sub.claim.name',
    type: 'STRING',
    default: 'sub',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'What of a token names the user.',
  },
  {
    name: 'sasl.server.max.receive.size',
    type: 'INT',
    default: '524288',
    honoured: true,
    dynamic: 'read-only',
    documentation: 'The largest request of a client that has not logged in, in bytes.',
  },
  {
    name: 'security.inter.broker.protocol',
    type: 'STRING',
    default: 'PLAINTEXT',
    valid: '[PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL]',
    honoured: true,
    dynamic: 'read-only',
    documentation:
      'Without inter.broker.listener.name: the protocol of the listener by which brokers reach each other.',
  },
];
