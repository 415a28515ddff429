// Secures a test broker with a fresh CA and certificate, an admin user and deny-by-default ACLs. It is the
// in-memory equivalent of `moldau serve --secure`.
import { randomBytes } from 'node:crypto';
import { createCa, issueCertificate } from '@moldau/broker/certificates';

/** Connection options that can be passed to `connect()` of @moldau/client. */
export interface TestConnection {
  readonly brokers: string[];
  readonly tls?: { readonly ca: string };
  readonly sasl?: {
    readonly mechanism: 'SCRAM-SHA-256';
    readonly username: string;
    readonly password: string;
  };
}

export interface TestSecurity {
  readonly config: Readonly<Record<string, string>>;
  readonly connection: Required<Omit<TestConnection, 'brokers'>>;
}

const ADMIN = 'admin';
/** The validity of the certificates, in days. It is long enough for tests that advance the clock by years. */
const CERTIFICATE_DAYS = 36_500;

export function createTestSecurity(host: string): TestSecurity {
  const validity = { nowMs: Date.now(), days: CERTIFICATE_DAYS };
  const ca = createCa({ name: 'Moldau test', ...validity });
  const { key, certificate } = issueCertificate(ca, {
    name: 'broker',
    hosts: [host, 'localhost'],
    ...validity,
  });
  return {
    config: {
      listeners: `SASL_SSL://${host}:0`,
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.key': key,
      'ssl.keystore.certificate.chain': certificate,
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.certificates': ca.certificate,
      'sasl.enabled.mechanisms': 'SCRAM-SHA-256,SCRAM-SHA-512,PLAIN',
      'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'super.users': `User:${ADMIN}`,
    },
    connection: {
      tls: { ca: ca.certificate },
      sasl: {
        mechanism: 'SCRAM-SHA-256',
        username: ADMIN,
        password: randomBytes(9).toString('base64url'),
      },
    },
  };
}
