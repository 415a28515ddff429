// Kafka's broker configs for authentication and connection limits. The SASL configs can be set for one
// listener with the prefix `listener.name.NAME.`.
import type { ConfigDefinition } from '../config-definition.ts';

export const SECURITY_BROKER_CONFIGS: readonly ConfigDefinition[] = [
  {
    name: 'config.providers',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'Names of the providers (env, file, directory) that resolve placeholders in broker configs. Unlike in Kafka, it can be set only in the static config.',
  },
  {
    name: 'connection.failed.authentication.delay.ms',
    type: 'INT',
    default: '100',
    valid: '[0,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The delay before the broker responds to a failed authentication, in ms.',
  },
  {
    name: 'connections.max.reauth.ms',
    type: 'LONG',
    default: '0',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The lifetime of a SASL session, in ms. Clients that support KIP-368 reauthenticate on the ' +
      'same connection before it expires. 0 means unlimited. It can be set per listener and per ' +
      'mechanism.',
  },
  {
    name: 'delegation.token.expiry.time.ms',
    type: 'LONG',
    default: '86400000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The time after which a delegation token expires unless it is renewed, in ms.',
  },
  {
    name: 'delegation.token.max.lifetime.ms',
    type: 'LONG',
    default: '604800000',
    valid: '[1,...]',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum lifetime of a delegation token, regardless of renewals, in ms.',
  },
  {
    name: 'delegation.token.secret.key',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The key from which delegation token secrets are derived. It must be the same on all brokers. ' +
      'If it is not set, delegation tokens are disabled. Changing it invalidates all tokens.',
  },
  {
    name: 'inter.broker.listener.name',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The listener for requests between brokers. Default: the first listener that uses ' +
      'security.inter.broker.protocol, or else the first listener.',
  },
  {
    name: 'max.connection.creation.rate',
    type: 'INT',
    default: '2147483647',
    valid: '[0,...]',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'The maximum number of new connections per second on one broker. Further connections are ' +
      'delayed. It can also be set per listener.',
  },
  {
    name: 'max.connections.per.ip.overrides',
    type: 'STRING',
    default: '',
    supported: true,
    dynamic: 'cluster-wide',
    documentation:
      'Overrides max.connections.per.ip for individual IP addresses, as comma-separated ' +
      'address:number pairs. Host names are not supported.',
  },
  {
    name: 'sasl.enabled.mechanisms',
    type: 'LIST',
    default: 'GSSAPI',
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'The SASL mechanisms of SASL_PLAINTEXT and SASL_SSL listeners: PLAIN, SCRAM-SHA-256, ' +
      'SCRAM-SHA-512, OAUTHBEARER. It must be set, because the default, GSSAPI (Kerberos), is not ' +
      'supported.',
  },
  {
    name: 'sasl.jaas.config',
    type: 'PASSWORD',
    default: null,
    supported: true,
    dynamic: 'per-broker',
    documentation:
      'The users and passwords for PLAIN, as user_NAME="PASSWORD" options of PlainLoginModule. If ' +
      'there are none, PLAIN authenticates the stored SCRAM users.',
  },
  {
    name: 'sasl.oauthbearer.allow.unverified.audience',
    type: 'BOOLEAN',
    default: 'false',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Allows OAUTHBEARER without sasl.oauthbearer.expected.audience. The broker then accepts a JWT with any audience.',
  },
  {
    name: 'sasl.oauthbearer.allow.unverified.issuer',
    type: 'BOOLEAN',
    default: 'false',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'Allows OAUTHBEARER without sasl.oauthbearer.expected.issuer. The broker then accepts a JWT with any issuer.',
  },
  {
    name: 'sasl.oauthbearer.clock.skew.seconds',
    type: 'INT',
    default: '30',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The allowed difference between the clocks of the JWT issuer and the broker, in seconds.',
  },
  {
    name: 'sasl.oauthbearer.expected.audience',
    type: 'LIST',
    default: '',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The accepted audiences. A JWT must have at least one of them.',
  },
  {
    name: 'sasl.oauthbearer.expected.issuer',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation: 'The issuer that a JWT must have.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.refresh.ms',
    type: 'LONG',
    default: '3600000',
    supported: true,
    dynamic: 'read-only',
    documentation: 'How often the JWKS is reloaded, in ms.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms',
    type: 'LONG',
    default: '10000',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The minimum time between two reloads of the JWKS, in ms, regardless of the JWTs that clients send.',
  },
  {
    name: 'sasl.oauthbearer.jwks.endpoint.url',
    type: 'STRING',
    default: null,
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The https:// or file:// URL of the JWKS that holds the signing keys. OAUTHBEARER requires it, ' +
      'because unsigned JWTs are rejected.',
  },
  {
    name: 'sasl.oauthbearer.sub.claim.name',
    type: 'STRING',
    default: 'sub',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The JWT claim that holds the principal name.',
  },
  {
    name: 'sasl.server.max.receive.size',
    type: 'INT',
    default: '524288',
    supported: true,
    dynamic: 'read-only',
    documentation: 'The maximum size of a request before the client has authenticated, in bytes.',
  },
  {
    name: 'security.inter.broker.protocol',
    type: 'STRING',
    default: 'PLAINTEXT',
    valid: '[PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL]',
    supported: true,
    dynamic: 'read-only',
    documentation:
      'The security protocol that selects the inter-broker listener if inter.broker.listener.name is not set.',
  },
];
