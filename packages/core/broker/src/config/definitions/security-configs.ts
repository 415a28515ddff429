// The broker configs for authorization, delegation tokens, stored secrets, SASL and TLS. The SASL and TLS
// configs can be set for one listener with the prefix `listener.name.NAME.`.
import { boolean, type ConfigOf, int, list, long, oneOf, password, string } from '../config-definition.ts';

export const AUTHORIZER_CONFIGS = {
  className: string('authorizer.class.name', '', {
    valid: 'non-null string',
    doc:
      'Set it to org.apache.kafka.metadata.authorizer.StandardAuthorizer to enforce ACLs. If it is empty, ' +
      'all operations are allowed.',
  }),
  superUsers: string('super.users', '', {
    internal: true,
    doc:
      'The principals that the authorizer allows to do everything. Write each as User:name, and ' +
      'separate them with semicolons.',
  }),
  allowEveryoneIfNoAclFound: boolean('allow.everyone.if.no.acl.found', false, {
    internal: true,
    doc: 'Whether the authorizer allows all principals to access a resource that has no ACL.',
  }),
};

/** Delegation tokens (KIP-48). */
export const DELEGATION_TOKEN_CONFIGS = {
  secretKey: password('delegation.token.secret.key', null, {
    doc:
      'The key from which delegation token secrets are derived. It must be the same on all brokers. If it ' +
      'is not set, delegation tokens are disabled. Changing it invalidates all tokens.',
  }),
  maxLifetimeMs: long('delegation.token.max.lifetime.ms', 604_800_000, {
    valid: '[1,...]',
    doc: 'The maximum lifetime of a delegation token, regardless of renewals, in ms.',
  }),
  expiryMs: long('delegation.token.expiry.time.ms', 86_400_000, {
    valid: '[1,...]',
    doc: 'The time after which a delegation token expires unless it is renewed, in ms.',
  }),
};

export type DelegationTokenConfig = ConfigOf<typeof DELEGATION_TOKEN_CONFIGS>;

export const ENCODER_CONFIGS = {
  // Kafka 4 has removed the config, so DescribeConfigs lists it only if it is set.
  encoderSecret: password('password.encoder.secret', null, {
    internal: true,
    doc:
      'The secret that encrypts the key of the passwords that a cluster stores in PostgreSQL. Use a long ' +
      'random value, and the same on all brokers. Once one broker has started with it, every broker needs ' +
      'it. A single node has its key in its data directory instead.',
  }),
};

export const SASL_CONFIGS = {
  mechanisms: list('sasl.enabled.mechanisms', 'GSSAPI', {
    dynamic: 'per-broker',
    doc:
      'The SASL mechanisms of SASL_PLAINTEXT and SASL_SSL listeners: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, ' +
      'OAUTHBEARER. It must be set, because the default, GSSAPI (Kerberos), is not supported.',
  }),
  maxReauthMs: long('connections.max.reauth.ms', 0, {
    doc:
      'The lifetime of a SASL session, in ms. Clients that support KIP-368 reauthenticate on the same ' +
      'connection before it expires. 0 means unlimited. It can be set per listener and per mechanism.',
  }),
  jaasConfig: password('sasl.jaas.config', null, {
    dynamic: 'per-broker',
    doc:
      'The users and passwords for PLAIN, as user_NAME="PASSWORD" options of PlainLoginModule. If there ' +
      'are none, PLAIN authenticates the stored SCRAM users.',
  }),
  allowUnverified: {
    issuer: boolean('sasl.oauthbearer.allow.unverified.issuer', false, {
      doc:
        'Allows OAUTHBEARER without sasl.oauthbearer.expected.issuer. The broker then accepts a JWT with ' +
        'any issuer.',
    }),
    audience: boolean('sasl.oauthbearer.allow.unverified.audience', false, {
      doc:
        'Allows OAUTHBEARER without sasl.oauthbearer.expected.audience. The broker then accepts a JWT with ' +
        'any audience.',
    }),
  },
  oauth: {
    keysUrl: string('sasl.oauthbearer.jwks.endpoint.url', null, {
      doc:
        'The https:// or file:// URL of the JWKS that holds the signing keys. OAUTHBEARER requires it, ' +
        'because unsigned JWTs are rejected.',
    }).map((url) => url ?? ''),
    refreshMs: long('sasl.oauthbearer.jwks.endpoint.refresh.ms', 3_600_000, {
      doc: 'How often the JWKS is reloaded, in ms.',
    }),
    retryMs: long('sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms', 10_000, {
      doc:
        'The minimum time between two reloads of the JWKS, in ms. It also limits the reloads that JWTs ' +
        'with an unknown key ID trigger.',
    }),
    expectedIssuer: string('sasl.oauthbearer.expected.issuer', null, {
      doc: 'The issuer that a JWT must have.',
    }).map((issuer) => issuer || undefined),
    expectedAudience: list('sasl.oauthbearer.expected.audience', '', {
      doc: 'The accepted audiences. A JWT must have at least one of them.',
    }),
    clockSkewSeconds: int('sasl.oauthbearer.clock.skew.seconds', 30, {
      doc: 'The allowed difference between the clocks of the JWT issuer and the broker, in seconds.',
    }),
    userClaim: string('sasl.oauthbearer.sub.claim.name', 'sub', {
      doc: 'The JWT claim that holds the principal name.',
    }),
  },
};

export const TLS_CONFIGS = {
  clientAuth: oneOf('ssl.client.auth', 'none', {
    choices: ['required', 'requested', 'none'],
    dynamic: 'per-broker',
    doc:
      'Whether a listener requests or requires client certificates. As in Kafka, a SASL_SSL listener uses ' +
      "this config only if it is set with the listener's prefix.",
  }),
  protocols: list('ssl.enabled.protocols', 'TLSv1.2,TLSv1.3', {
    dynamic: 'per-broker',
    doc: 'The TLS versions of a listener: TLSv1.2, TLSv1.3.',
  }),
  cipherSuites: list('ssl.cipher.suites', '', {
    dynamic: 'per-broker',
    doc:
      'The cipher suites of a listener, by their standard names and in order of preference. If it is ' +
      "empty, AES-128 is preferred, followed by the platform's other suites.",
  }),
  principalMappingRules: string('ssl.principal.mapping.rules', 'DEFAULT', {
    doc:
      'The rules that map the distinguished name of a client certificate to a principal name. A rule is ' +
      'RULE:pattern/replacement/, optionally followed by L or U for lower or upper case. The first ' +
      'matching rule applies. DEFAULT uses the full name.',
  }),
  keys: {
    type: string('ssl.keystore.type', 'JKS', {
      dynamic: 'per-broker',
      doc: 'The format of the keystore: PEM, PKCS12 or JKS. The actual format is detected from the content.',
    }),
    location: string('ssl.keystore.location', null, {
      dynamic: 'per-broker',
      doc:
        'A PEM, PKCS12 or JKS file with the private key and the certificate chain. It is reloaded when it ' +
        'changes.',
    }),
    keyLocation: string('moldau.ssl.keystore.key.location', null, {
      dynamic: 'per-broker',
      doc:
        'A PEM file with the private key, if ssl.keystore.location is a PEM file with only the certificate ' +
        'chain. It is reloaded when it changes.',
    }),
    password: password('ssl.keystore.password', null, {
      dynamic: 'per-broker',
      doc: 'The password of the keystore file, if it is encrypted.',
    }),
    chain: password('ssl.keystore.certificate.chain', null, {
      dynamic: 'per-broker',
      doc:
        "The certificate chain in PEM format, starting with the listener's certificate. Use it with " +
        'ssl.keystore.key.',
    }),
    key: password('ssl.keystore.key', null, {
      dynamic: 'per-broker',
      doc: 'The private key in PEM format.',
    }),
    keyPassword: password('ssl.key.password', null, {
      dynamic: 'per-broker',
      doc: 'The password of the private key, if it is encrypted.',
    }),
  },
  trusted: {
    type: string('ssl.truststore.type', 'JKS', {
      dynamic: 'per-broker',
      doc: 'The format of the truststore: PEM, PKCS12 or JKS. The actual format is detected from the content.',
    }),
    location: string('ssl.truststore.location', null, {
      dynamic: 'per-broker',
      doc:
        'A file with the CA certificates that client certificates are verified against. It is reloaded ' +
        "when it changes. If neither this nor ssl.truststore.certificates is set, the system's CAs are " +
        'used.',
    }),
    password: password('ssl.truststore.password', null, {
      dynamic: 'per-broker',
      doc: 'The password of the truststore file. A PEM file needs none.',
    }),
    certificates: password('ssl.truststore.certificates', null, {
      dynamic: 'per-broker',
      doc: 'The CA certificates that client certificates are verified against, in PEM format.',
    }),
  },
};
