// Public SASL types: options for the built-in mechanisms, and the interface for custom ones.

/**
 * The client side of one SASL exchange. It only creates and checks the SASL messages. The client's connection
 * sends and receives them.
 */
export interface SaslExchange {
  /** Returns the client's initial message. */
  first(): Uint8Array;
  /**
   * Returns the reply to a broker message, or undefined if the exchange has completed successfully.
   *
   * @throws KafkaError if the broker's message is invalid
   */
  next(challenge: Uint8Array): Promise<Uint8Array | undefined>;
}

/** The result of an OAUTHBEARER token callback. */
export interface OauthToken {
  /** The token, such as a JWT. */
  readonly value: string;
  /**
   * Expiry time in milliseconds since the Unix epoch. The token is cached until one minute before then. If
   * omitted, the callback is called for every authentication.
   */
  readonly expiresAt?: number;
  /** SASL extensions to send with the token (KIP-342). Some brokers require them. */
  readonly extensions?: Readonly<Record<string, string>>;
}

export interface SaslPasswordOptions {
  readonly mechanism: 'PLAIN' | 'SCRAM-SHA-256' | 'SCRAM-SHA-512';
  readonly username: string;
  readonly password: string;
  /**
   * Set to true to authenticate with a delegation token (KIP-48, SCRAM only). `username` is then the token
   * id, and `password` is the token's base64-encoded HMAC. Default: false.
   */
  readonly delegationToken?: boolean;
  /**
   * Receives the salt of the user's SCRAM credential. Only the console sets it.
   * @internal
   */
  readonly onSalt?: ((salt: Buffer) => void) | undefined;
}

export interface SaslOAuthBearerOptions {
  readonly mechanism: 'OAUTHBEARER';
  /**
   * Returns a token. Called when a connection authenticates or reauthenticates (KIP-368) and no valid token
   * is cached. Must settle within `connectTimeout`.
   */
  token(): Promise<OauthToken> | OauthToken;
}

/** Options for a custom SASL mechanism, such as a cloud provider's. */
export interface SaslCustomOptions {
  /** The mechanism name, as listed in the broker's `sasl.enabled.mechanisms`. */
  readonly mechanism: string;
  /**
   * Starts an exchange with `broker` (`host:port`). Called for each new connection and each reauthentication
   * (KIP-368).
   */
  exchange(broker: string): Promise<SaslExchange> | SaslExchange;
}

export type SaslOptions = SaslPasswordOptions | SaslOAuthBearerOptions | SaslCustomOptions;
