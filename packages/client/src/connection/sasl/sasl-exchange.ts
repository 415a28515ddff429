/** The client side of one SASL exchange. The connection transports the messages. */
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
