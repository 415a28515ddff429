// An agent's TLS and SASL options, passed as JSON in its last argument. All files are PEM.

export interface Security {
  /** Path of the trusted CA certificates. */
  readonly ca: string;
  /** Paths of the client certificate and key. One file contains both. */
  readonly cert?: string;
  readonly key?: string;
  readonly sasl?: PasswordCredentials | TokenCredentials;
}

export interface PasswordCredentials {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly username: string;
  readonly password: string;
  /** Whether the username and password are the ID and HMAC of a delegation token. */
  readonly delegationToken?: true;
}

interface TokenCredentials {
  readonly mechanism: 'OAUTHBEARER';
  readonly token: string;
}

export const securityArguments = (security: Security | undefined): string[] =>
  security === undefined ? [] : [JSON.stringify(security)];
